/**
 * Times each feature through each interface, on both engines and beside etcd's tools on etcd, and prints one table.
 *
 * Usage: `npm run bench -- features [--only PATTERN] [--keys 100,100000] [--quick] [--write]`
 *
 * `--quick` runs each row once. `--write` replaces the table in docs/reports/benchmarks.md.
 * Requires Linux, bash, curl, Chromium, and etcd with etcdctl and etcdutl on the PATH.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import type { Browser } from "playwright-core";
import { launchChromium } from "../../test/e2e/browser/chromium.ts";
import { checkBuild } from "../../test/support/harness/build.ts";
import { repositoryRoot } from "../../test/support/harness/index.ts";
import { etcd, findEtcd, metaStore } from "../harness/server-under-test.ts";
import { featureSection, featureTable, type Timing, withFeatureSection } from "../report/features.ts";
import { hostOf } from "../report/results.ts";
import { measure, type Times } from "./measure.ts";
import { features, type Work } from "./rows.ts";
import { install, type Side, startSide } from "./side.ts";

const { values: flags } = parseArgs({
  options: {
    only: { type: "string" },
    keys: { type: "string" },
    quick: { type: "boolean", default: false },
    write: { type: "boolean", default: false },
  },
});
if (flags.write && (flags.only ?? flags.keys ?? flags.quick) !== false)
  throw new Error("--write cannot be combined with other options: the report comes from one full run");
const etcdProgram = findEtcd("etcd");
if (etcdProgram === undefined) throw new Error("the table of features needs etcd: add it to the PATH");
checkBuild();

const sizes = (flags.keys ?? "100,100000").split(",").map(Number);
const named = features.filter(({ name }) => new RegExp(flags.only ?? "").test(name));
const chosen = features.filter((row) => named.some((each) => each === row || each.beside === row.name));
const timings: Timing[] = [];

async function measureRows(sides: readonly Side[], keys: number): Promise<void> {
  const measured = new Map<string, Times[]>();
  for (const feature of chosen.filter(({ isShort }) => !isShort || keys === sizes[0])) {
    const { name, ours, peer, beside, measure: unit = "elapsed" } = feature;
    const works: Work[] = [ours, ours, ...(peer === undefined ? [] : [peer[1]])];
    try {
      const turns = works.map((work, index) => [sides[index]!, work] as const);
      measured.set(name, await measure(feature, turns, flags.quick));
      const [memory, rocksdb, theirs] = measured.get(name)!.map((times) => times[unit]!);
      const bases =
        beside === undefined ? [theirs, theirs] : measured.get(beside)?.map((times) => times[unit]);
      timings.push({ name, keys, ms: [memory!, rocksdb!], baseMs: [bases?.[0], bases?.[1]] });
      console.log(`[${Math.round(process.uptime())} s] ${name}, ${keys} keys`);
    } catch (error) {
      console.error(`${name}, ${keys} keys: ${error}`);
      timings.push({ name, keys });
      process.exitCode = 1;
    }
  }
}

const folder = mkdtempSync(join(tmpdir(), "metastore-features-"));
const host = hostOf(folder, etcdProgram);
let launched: Promise<Browser> | undefined;
try {
  const program = install(join(folder, "package"));
  const servers = [
    metaStore({ engine: "memory", program }),
    metaStore({ engine: "rocksdb", program }),
    etcd(etcdProgram),
  ];
  for (const keys of sizes) {
    await using stack = new AsyncDisposableStack();
    const options = { program, keys, browser: () => (launched ??= launchChromium()) };
    const sides: Side[] = [];
    for (const [index, server] of servers.entries())
      sides.push(
        stack.use(await startSide(server, { ...options, folder: join(folder, `${keys}-${index}`) })),
      );
    await measureRows(sides, keys);
  }
} finally {
  await launched?.then(
    (browser) => browser.close(),
    () => undefined,
  );
  rmSync(folder, { recursive: true, force: true });
}
const table = featureTable(chosen, sizes, timings);
console.log(`\n${table.join("\n")}`);
if (flags.write) {
  const path = join(repositoryRoot, "docs/reports/benchmarks.md");
  writeFileSync(path, withFeatureSection(readFileSync(path, "utf8"), featureSection(host, table)));
  console.log("wrote docs/reports/benchmarks.md");
}
