import assert from "node:assert/strict";
import { commandLines } from "../../../../src/cli/doctor/command-lines.ts";
import type { Finding } from "../../../../src/cli/doctor/finding.ts";
import { newestData, type Source } from "../../../../src/cli/doctor/recovery.ts";

const first = {
  id: "a",
  reason: "bootstrap",
  timeMs: 1_000,
  firstRevision: 1,
  parentId: "",
  forkRevision: 0,
};
const restored = {
  ...first,
  id: "b",
  reason: "restore",
  timeMs: 2_000,
  firstRevision: 1_000,
  parentId: "a",
  forkRevision: 5,
};

/** Returns a position at which each log entry has created a revision. */
function positionAt(term: number, index: number, timeline: typeof first) {
  return {
    timelines: [timeline],
    revision: timeline.firstRevision + index,
    timeMs: timeline.timeMs + 1,
    term,
    index,
  };
}

function directory(number: number, term: number, index: number, timeline = first, size = 3): Source {
  const members = Array.from({ length: size }, (_, i) => ({
    id: BigInt(i + 1),
    name: `n${i + 1}`,
    peerUrls: [`https://10.0.0.${i + 1}:2380`],
    clientUrls: [`https://10.0.0.${i + 1}:2379`],
    isLearner: false,
  }));
  return {
    kind: "directory",
    location: `d${number}`,
    ...positionAt(term, index, timeline),
    members,
    memberId: BigInt(number),
  };
}

function archive(term: number, index: number, timeline = first): Source {
  return {
    kind: "archive",
    location: "s3://b/p",
    ...positionAt(term, index, timeline),
    members: [],
    keyFiles: ["key.txt"],
  };
}

async function compare(...sources: Source[]) {
  const finding = newestData(sources, await commandLines({}, {}))[0] as Finding;
  return { ...finding, commands: finding.fix.flatMap(({ command }) => command ?? []) };
}

describe("newestData (the recovery advice of doctor)", () => {
  const n1 = "--data-dir d1 --name n1 --initial-advertise-peer-urls https://10.0.0.1:2380";

  it("prefers a restored timeline to the longer log that it replaced, and names both", async () => {
    const { member, message } = await compare(directory(1, 9, 900), directory(2, 2, 10, restored));
    assert.equal(member, "n2");
    assert.match(
      message,
      /member n1 at d1 has diverged .* revision 5 of timeline a, and each has writes .* replaced/,
    );
    assert.doesNotMatch(message, /The newest data/);
  });

  it("prefers a timeline that was still written to after a clone of it began", async () => {
    const production = { ...directory(1, 2, 900), timeMs: 3_000 };
    const { member, message } = await compare(production, {
      ...directory(2, 2, 10, restored),
      timeMs: 4_000,
    });
    assert.equal(member, "n1");
    assert.match(message, /member n2 at d2 has diverged .* a test or a clone/);
  });

  it("prefers a timeline to a later one that has no writes of its own, and names that one", async () => {
    for (const index of [4, 900]) {
      const { member, message } = await compare(directory(2, 2, 0, restored), directory(1, 2, index));
      assert.equal(member, "n1");
      assert.match(message, /^The newest data is in member n1 .* member n2 at d2 is from a later timeline/);
    }
  });

  it("prefers the higher term to the higher index within one timeline", async () => {
    assert.equal((await compare(directory(1, 2, 900, first, 5), directory(2, 3, 10, first, 5))).member, "n2");
  });

  it("prints a forced recovery if the survivor has everything that the archive has", async () => {
    const { commands, fix } = await compare(directory(1, 2, 10), archive(2, 10));
    assert.deepEqual(commands, ["metastore snapshot save rescued.snap --data-dir d1"]);
    assert.match(
      fix.at(-1)!.text,
      /including n1, with their usual settings and --rejoin.* --recover-from=n1/,
    );
  });

  it("prints a restore on the survivor's host if the archive is ahead", async () => {
    const { commands, fix } = await compare(directory(1, 2, 10), archive(2, 11));
    assert.deepEqual(commands, [`metastore archive restore s3://b/p --identity key.txt ${n1}`]);
    assert.match(fix.at(-1)!.text, /including n1, with their usual settings and --rejoin/);
  });

  it("restores a snapshot for the first voter that has a name, if no member survives", async () => {
    const [learner, unstarted, ...others] = directory(1, 2, 10, first, 4).members;
    const members = [{ ...learner!, isLearner: true }, { ...unstarted!, name: "" }, ...others];
    const { commands } = await compare({ ...archive(2, 10), kind: "snapshot", members });
    assert.match(commands[0]!, / --name n3 --initial-advertise-peer-urls https:..10.0.0.3:2380$/);
  });

  it("prints no recovery if a majority has the data of the newest timeline", async () => {
    assert.deepEqual((await compare(directory(1, 2, 10), directory(2, 2, 9), archive(2, 11))).commands, []);
    const outdated = await compare(directory(1, 2, 10), directory(2, 2, 9), archive(2, 3, restored));
    assert.match(outdated.commands[0]!, /^metastore archive restore /);
  });

  it("warns if the newest timeline began with an empty cluster", async () => {
    const empty = archive(2, 5, { ...first, id: "c", timeMs: 3_000 });
    assert.match((await compare(directory(1, 2, 900), empty)).message, /began with an empty cluster/);
  });
});
