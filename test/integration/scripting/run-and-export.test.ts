/** Compares the variables of `run` with those of a shell that reads an export, for random keys. METASTORE_SEED selects them. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createPrng } from "../../../src/lib/prng.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { run } from "../grammar/in-process.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";

const seed = Number(process.env["METASTORE_SEED"] ?? 1);
const ROUNDS = 200;

const usualNames = [
  "db/host",
  "db-host",
  "dark.mode",
  "Pool",
  "a",
  "b_1",
  "_c",
  "x/y/z",
  "s3 url",
  "a=b",
  "it's",
  "export",
];
const oddNames = [
  "path",
  "ld/x",
  "2fa",
  "größe",
  "",
  "-",
  "a\nb",
  "uid",
  "random",
  "ifs",
  "pwd",
  "optind",
  "shlvl",
  "seconds",
  "ps1",
  "lineno",
];
const usualParts = [...'ab1 \t\n"$`\\#=~*!;&|(){}é😀\ufeff\x01\x7f', "$HOME", "$(echo a)", "\\n", "'"];
const oddParts = ["\r", "\0", "\xff"].map((text) => Buffer.from(text, "latin1"));

describe("run, and a shell that reads export --plain --format env", function () {
  this.timeout(300_000);
  let cluster: TestCluster;

  before(async function () {
    skipIf(this, process.platform !== "linux" && "requires Linux");
    cluster = await startCluster({ members: 1 });
  });
  after(async () => {
    await cluster?.close();
    cleanUp();
  });

  it(`give a program the same variables, unless the export fails (seed ${seed})`, async () => {
    const prng = createPrng(seed);
    const pick = <T>(usual: readonly T[], odd: readonly T[], rarity: number): T => {
      const items = prng.below(rarity) === 0 ? odd : usual;
      return items[prng.below(items.length)]!;
    };
    const client = cluster.connect();
    const folder = temporaryFolder();
    const [dump, file] = [join(folder, "environ"), join(folder, "app.env")];
    const program = ["/bin/cp", "--no-preserve=mode", "/proc/self/environ", dump];
    const seen = (names: readonly string[]) => {
      const entries = readFileSync(dump, "utf8").split("\0");
      return names.map((name) => entries.find((entry) => entry.startsWith(`${name}=`)));
    };
    let compared = 0;
    for (let round = 0; round < ROUNDS; round++) {
      const prefix = `round-${round}/`;
      const keys = new Map<string, Buffer>();
      for (let count = 1 + prng.below(4); count > 0; count--) {
        const parts = Array.from({ length: prng.below(8) }, () =>
          pick<string | Buffer>(usualParts, oddParts, 60),
        );
        keys.set(pick(usualNames, oddNames, 6), Buffer.concat(parts.map((part) => Buffer.from(part))));
      }
      for (const [name, value] of keys) await client.put(Buffer.from(prefix + name), value);
      await client.put(`${prefix}leased`, "1", { ttl: 600 });
      const context = `seed ${seed}, round ${round}: ${JSON.stringify([...keys].map((pair) => pair.map(String)))}`;
      const target = [prefix, "--endpoints", cluster.endpoints[0]!];
      writeFileSync(file, "");
      const exported = await run(["export", ...target, "--plain", "--format", "env", "--file", file]);
      if (exported.exitCode !== 0) {
        assert.ok(exported.stderr.includes(`"${prefix}`), `${context}: ${exported.stderr}`);
        assert.equal(readFileSync(file, "utf8"), "", context);
        continue;
      }
      const names = [...keys.keys(), "leased"].map((name) => name.toUpperCase().replaceAll(/\W/g, "_"));
      const expected = [...[...keys.values()].map((value, index) => `${names[index]}=${value}`), undefined];
      assert.equal((await run(["run", ...target, "--", ...program])).exitCode, 0, context);
      assert.deepEqual(seen(names), expected, context);
      for (const shell of ["sh", "bash"]) {
        const { status, stderr } = spawnSync(shell, ["-c", 'set -a; . "$0"; "$@"', file, ...program]);
        assert.deepEqual([status, String(stderr), seen(names)], [0, "", expected], `${shell}, ${context}`);
      }
      compared++;
    }
    assert.ok(compared > ROUNDS / 3 && compared < ROUNDS, `${compared} of ${ROUNDS} exports succeeded`);
  });
});
