import assert from "node:assert/strict";
import { tmpdir } from "node:os";
import { measure } from "../../../bench/features/measure.ts";
import { type Feature, features } from "../../../bench/features/rows.ts";
import type { Side } from "../../../bench/features/side.ts";
import {
  featureSection,
  featureSectionOf,
  featureTable,
  withFeatureSection,
} from "../../../bench/report/features.ts";
import { skipIf } from "../../support/harness/skip.ts";

describe("The table of features", () => {
  const feature: Feature = { name: "list", ours: "", peer: ["etcdctl", ""], count: "keys", target: 2 };

  it("compares a row only with an earlier one", () => {
    for (const [index, { name, beside }] of features.entries())
      assert.ok(beside === undefined || features.slice(0, index).some((each) => each.name === beside), name);
  });

  it("divides each engine's time by its peer's, and marks a row that failed", () => {
    const timings = [
      { name: "list", keys: 10, ms: [30, 60], baseMs: [20, 30] },
      { name: "list", keys: 20 },
    ] as const;
    const cells = featureTable([feature], [10, 20, 30], timings)[2]!.split("|").slice(1, -1);
    assert.deepEqual(
      cells.map((cell) => cell.trim()),
      ["list", "etcdctl", "30.0 / 60.0 / 20.0", "1.50 / 2.00", "failed", "-", "-", "-", "2"],
    );
  });

  it("replaces only its own section of the report, and outlasts a regeneration of the rest", () => {
    const host = { date: "2027-01-01", commit: "abc", cores: 2, machine: "a host", versions: "Node" };
    const [first, second] = [featureSection(host, ["first"]), featureSection(host, ["second"])];
    const report = withFeatureSection(withFeatureSection("# Old\n", first), second);
    assert.equal(report, `# Old\n\n${second}`);
    assert.equal(withFeatureSection("# New\n", featureSectionOf(report)), `# New\n\n${second}`);
  });

  it("adds the features that are slower than their peers on etcd to the list of losses, in place of earlier ones", () => {
    const host = { date: "2027-01-01", commit: "abc", cores: 2, machine: "a host", versions: "Node" };
    const rows = [
      feature,
      { ...feature, name: "get" },
      { name: "undo", ours: "", beside: "get", count: 1 },
    ] as const;
    const sectionWith = (slow: string) => {
      const timings = rows.map(({ name }) => {
        const ms = [10, name === slow || name === "undo" ? 60 : 20] as const;
        return { name, keys: 100, ms, baseMs: [20, 20] as const };
      });
      return featureSection(host, featureTable(rows, [100, 200], timings));
    };
    const rest = "## Where MetaStore loses\n\n- **put**: slow\n\n## Method\n\nText\n";
    const report = withFeatureSection(withFeatureSection(rest, sectionWith("list")), sectionWith("get"));
    const losses = report.slice(0, report.indexOf("## Method"));
    assert.deepEqual(losses.match(/^- .*/gm), ["- **put**: slow", "- **With 100 keys**: get"]);
    assert.match(losses, /slower in 1 of the 2 /);
  });

  it("rejects a line that fails or has too few results", async function () {
    skipIf(this, process.platform !== "linux" && "requires Linux");
    const member = { pid: process.pid, folder: tmpdir() };
    const side = { title: "a side", keys: 2, member, env: { PATH: process.env["PATH"] } } as unknown as Side;
    const run = (line: string) => measure(feature, [[side, line]], true);
    assert.equal(typeof (await run("echo key-1 key-2"))[0]?.elapsed, "number");
    await assert.rejects(run("echo key-1"), /has 1 results instead of 2/);
    await assert.rejects(run("echo key-1 key-2; false"), /failed to run/);
  });
});
