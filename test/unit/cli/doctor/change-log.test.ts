import assert from "node:assert/strict";
import { checkChangeLog } from "../../../../src/cli/doctor/change-log.ts";
import type { Examination } from "../../../../src/cli/doctor/examination.ts";
import { parseMetrics } from "../../../../src/lib/metrics/metrics-parser.ts";

/** Checks members n1, n2 and so on, which have the given lines in their metrics. */
function check(...members: string[][]) {
  return checkWithUsage(async () => [], members);
}

function checkWithUsage(changeLogUsage: () => Promise<never[]>, members: string[][]) {
  const live = members.map((lines, i) => ({
    label: `n${i + 1}`,
    endpoint: `host${i + 1}:2379`,
    client: { maintenance: { changeLogUsage } },
    metrics: parseMetrics(lines.map((line) => `metastore_${line}`).join("\n")),
  }));
  return checkChangeLog({ live, deadline: {} } as unknown as Examination);
}

const complete = ["change_log_gaps 0", "change_log_cut_short 0", "undo_oldest_revision 1"];
const withGaps = ["change_log_gaps 2", "undo_oldest_revision 700"];

describe("checkChangeLog", () => {
  it("reports nothing for a complete log, or for a server without one", async () => {
    assert.deepEqual(await check(complete, []), []);
  });

  it("reports a member's gaps, and names a member that reaches back further", async () => {
    const [finding, ...others] = await check(withGaps, complete);
    assert.deepEqual([finding?.id, finding?.member, others], ["change-log-gap", "n1", []]);
    assert.match(finding!.message, /has 2 gaps.*after revision 700\.$/);
    assert.match(finding!.fix[1]!.text, /--endpoints host2:2379/);
  });

  it("reports a log without space before it has lost anything", async () => {
    const findings = await check(
      ["undo_impaired 1", "change_log_limit_bytes 0"],
      ["change_log_limit_bytes 0"],
    );
    assert.deepEqual(
      findings.map(({ id }) => id),
      ["change-log-no-space"],
    );
  });

  it("names a member that has what the size limit has deleted", async () => {
    const [finding] = await check(["change_log_cut_short 1", "undo_oldest_revision 700"], complete);
    assert.match(finding!.fix.at(-1)!.text, /--endpoints host2:2379/);
  });

  for (const [code, message, reason] of [
    ["PERMISSION_DENIED", "etcdserver: permission denied", /keys .* root role/],
    ["DEADLINE_EXCEEDED", "no response", /keys .* --timeout/],
    ["INTERNAL", "cannot read a file", /keys .* cannot read a file/],
  ] as const) {
    it(`says why it names no keys if the request for the usage fails with ${code}`, async () => {
      const fail = () => Promise.reject(Object.assign(new Error(message), { code }));
      const [finding] = await checkWithUsage(fail, [["change_log_cut_short 1"]]);
      assert.match(finding!.message, reason);
    });
  }

  it("suggests an archive or a backup if all members have the gaps", async () => {
    for (const { fix } of await check(withGaps, withGaps))
      assert.match(fix[1]!.text, /an archive or a backup/);
  });

  it("reports the limit, the retention and the reach of a log that is cut short", async () => {
    const [finding] = await check([
      "change_log_cut_short 1",
      "change_log_gaps 1",
      "change_log_limit_bytes 500000000",
      "change_log_retention_seconds 2592000",
      "undo_oldest_revision 700",
      `undo_oldest_timestamp_seconds ${Date.now() / 1_000 - 4 * 86_400}`,
    ]);
    assert.match(finding!.message, /limit of 500 MB.*retention of 30 d.*the last 4 d\.$/);
  });
});
