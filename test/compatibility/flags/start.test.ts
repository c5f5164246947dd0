/**
 * Starts etcd and MetaStore with the same generated configurations, and compares which ones start. METASTORE_SEED
 * selects the combinations, and whether each is given as flags, variables or a config file. It uses the build in
 * dist/, and the etcd on the PATH or else one built with Go.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createPrng } from "../../../src/lib/prng.ts";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { buildEtcd } from "../etcd-suites/programs.ts";
import { type Medium, tryToStart } from "./configuration.ts";
import { differences, unusual, usual } from "./variations.ts";

const seed = Number(process.env["METASTORE_SEED"] ?? 1);
const COMBINATIONS = 25;
const prng = createPrng(seed);
const pick = <T>(items: readonly T[]): T => items[prng.below(items.length)]!;
const media: readonly Medium[] = ["flags", "environment", "file"];

const combinations = Array.from({ length: COMBINATIONS }, () =>
  Array.from({ length: 2 + prng.below(4) }, () => pick(usual)).join(" "),
);
const configurations = [...usual, ...unusual, ...combinations].map((variation) => ({
  variation,
  medium: pick(media),
}));

describe(`Starting etcd and MetaStore with the same configuration (seed ${seed})`, function () {
  this.timeout(600_000);
  let etcd: string;

  before(() => {
    etcd = findProgram("etcd") ?? join(buildEtcd(), "etcd");
  });

  async function startBoth(variation: string, medium: Medium) {
    const [theirs, ours] = await Promise.all([
      tryToStart([etcd], variation, medium),
      tryToStart([process.execPath, join(repositoryRoot, "bin", "run.js"), "serve"], variation, medium),
    ]);
    const outputs = `etcd: ${theirs.output}\nMetaStore: ${ours.output}`;
    return { started: { etcd: theirs.starts, MetaStore: ours.starts }, outputs };
  }

  it("covers at least 200 configurations, and both servers start with the base settings", async () => {
    assert.ok(new Set(configurations.map(({ variation }) => variation)).size >= 200);
    for (const medium of media) {
      const { started, outputs } = await startBoth("name=m1", medium);
      assert.deepEqual(started, { etcd: true, MetaStore: true }, outputs);
    }
  });

  for (const { variation, medium } of configurations) {
    it(`both start or both fail with ${variation} (${medium})`, async () => {
      const { started, outputs } = await startBoth(variation, medium);
      assert.equal(started.MetaStore, started.etcd, `${JSON.stringify(started)}\n${outputs}`);
      if (usual.includes(variation)) assert.ok(started.etcd, outputs);
    });
  }

  for (const { setting, starts, reason, variations } of differences) {
    for (const variation of variations) {
      it(`only ${starts} starts with ${variation}: ${reason}`, async () => {
        const { started, outputs } = await startBoth(variation, "flags");
        assert.deepEqual(started, { etcd: starts === "etcd", MetaStore: starts === "MetaStore" }, outputs);
      });
    }

    it(`the compatibility reference lists the difference: ${setting}`, () => {
      const page = readFileSync(join(repositoryRoot, "docs/reference/etcd-compatibility.md"), "utf8");
      assert.ok(page.includes(`| ${setting} | ${starts} | ${reason} |`));
    });
  }
});
