/** Checks that `doctor` does not mistake its own timeout for a failure of the cluster. */

import assert from "node:assert/strict";
import {
  confirmQuorum,
  Deadline,
  type Examination,
  type LiveMember,
} from "../../../../src/cli/doctor/examination.ts";
import type { Finding } from "../../../../src/cli/doctor/finding.ts";
import { checkMembers, checkQuorum } from "../../../../src/cli/doctor/members.ts";
import { lateText } from "../../../../src/monitor/failure-text.ts";

describe("doctor after its timeout has passed", () => {
  const deadline = new Deadline(0);

  it("reports the quorum as not checked if a member knows a leader", async () => {
    const range = () => Promise.reject({ code: "DEADLINE_EXCEEDED" });
    const members = [{ status: { leaderId: "1" }, client: { kv: { range } } }] as unknown as LiveMember[];
    const examination = { members, hasQuorum: confirmQuorum(members, deadline) } as unknown as Examination;
    assert.deepEqual(await checkQuorum(examination), [
      { notChecked: "a leader is known, but no linearizable read completed in time; raise --timeout" },
    ]);
  });

  it("suggests a longer timeout first for a member that has not responded in time", async () => {
    const members = [{ label: "n1", clientUrls: ["http://n1:2379"], failure: lateText }];
    const examination = { members, deadline, progress: [] } as unknown as Examination;
    const [finding] = (await checkMembers(examination)) as Finding[];
    assert.match(finding!.fix[0]!.text, /raise --timeout/);
  });
});
