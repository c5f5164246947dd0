import assert from "node:assert/strict";
import { limits } from "../../../../src/lib/limits.ts";
import type { CounterCell } from "../../../../src/lib/metrics/registry.ts";
import { ClientVersionCounts } from "../../../../src/server/metrics/client-version-counts.ts";

describe("The metric that counts requests by client API version", () => {
  function setUp(): { counts: ClientVersionCounts; cells: Map<string, CounterCell> } {
    const cells = new Map<string, CounterCell>();
    const counts = new ClientVersionCounts((version) => {
      assert.ok(!cells.has(version), `the counter for ${version} was created twice`);
      const cell = { value: 0 };
      cells.set(version, cell);
      return cell;
    });
    return { counts, cells };
  }

  it("counts each version separately, and requests without a version as unknown", () => {
    const { counts, cells } = setUp();
    assert.deepEqual([...cells.keys()], ["unknown"]);
    for (const version of ["3.5", "3.6.1", "3.8.0-alpha.0", undefined, "3.5"]) counts.cell(version).value++;
    assert.deepEqual(
      [...cells].map(([version, { value }]) => `${version}: ${value}`),
      ["unknown: 1", "3.5: 2", "3.6.1: 1", "3.8.0-alpha.0: 1"],
    );
  });

  it('counts malformed versions under the label "other"', () => {
    const { counts, cells } = setUp();
    for (const odd of ["", "3", "latest", "3.5\n", "3.5".padEnd(10_000, "0"), "1.2.3.4", "\u00e9"]) {
      counts.cell(odd).value++;
    }
    assert.deepEqual([...cells.keys()], ["unknown", "other"]);
    assert.equal(cells.get("other")?.value, 7);
  });

  it('counts further versions under the label "other" once clientVersionsMax distinct versions have been seen', () => {
    const { counts, cells } = setUp();
    for (let round = 0; round < 2; round++) {
      for (let minor = 0; minor < limits.clientVersionsMax + 5; minor++) counts.cell(`3.${minor}`).value++;
    }
    assert.equal(cells.size, limits.clientVersionsMax + 2);
    assert.equal(cells.get("3.0")?.value, 2);
    assert.equal(cells.get("other")?.value, 10);
  });
});
