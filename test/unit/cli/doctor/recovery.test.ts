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
const restored = { ...first, id: "b", reason: "restore", timeMs: 2_000, parentId: "a", forkRevision: 5 };

function directory(number: number, term: number, index: number, history = first, size = 3): Source {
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
    history,
    term,
    index,
    members,
    memberId: BigInt(number),
  };
}

function archive(term: number, index: number, history = first): Source {
  return { kind: "archive", location: "s3://b/p", history, term, index, members: [], keyFiles: ["key.txt"] };
}

async function compare(...sources: Source[]) {
  const finding = newestData(sources, await commandLines({}, {}))[0] as Finding;
  return { ...finding, commands: finding.fix.flatMap(({ command }) => command ?? []) };
}

describe("newestData (the recovery advice of doctor)", () => {
  const adding = [2, 3].map(
    (n) =>
      `metastore member add n${n} --peer-urls https://10.0.0.${n}:2380 --endpoints https://10.0.0.1:2379`,
  );
  const all = [1, 2, 3].map((n) => `n${n}=https://10.0.0.${n}:2380`).join(",");
  const n1 = "--data-dir d1 --name n1 --initial-advertise-peer-urls https://10.0.0.1:2380";

  it("prefers the newest history to a longer log", async () => {
    assert.equal((await compare(directory(1, 9, 900), directory(2, 2, 10, restored))).member, "n2");
  });

  it("prefers the higher term to the higher index within one history", async () => {
    assert.equal((await compare(directory(1, 2, 900, first, 5), directory(2, 3, 10, first, 5))).member, "n2");
  });

  it("prints a forced recovery if the survivor has everything that the archive has", async () => {
    assert.deepEqual((await compare(directory(1, 2, 10), archive(2, 10))).commands, [
      "metastore snapshot save rescued.snap --data-dir d1",
      `metastore serve --force-new-cluster ${n1} --initial-cluster ${all} --listen-client-urls https://10.0.0.1:2379`,
      ...adding,
    ]);
  });

  it("prints a restore on the survivor's host if the archive is ahead", async () => {
    assert.deepEqual((await compare(directory(1, 2, 10), archive(2, 11))).commands, [
      `metastore archive restore s3://b/p --identity key.txt ${n1}`,
      ...adding,
    ]);
  });

  it("prints no recovery if a majority has the data of the newest history", async () => {
    assert.deepEqual((await compare(directory(1, 2, 10), directory(2, 2, 9), archive(2, 11))).commands, []);
    const outdated = await compare(directory(1, 2, 10), directory(2, 2, 9), archive(2, 3, restored));
    assert.match(outdated.commands[0]!, /^metastore archive restore /);
  });

  it("warns if the newest history began with an empty cluster", async () => {
    const empty = archive(2, 5, { ...first, id: "c", timeMs: 3_000 });
    assert.match((await compare(directory(1, 2, 900), empty)).message, /began with an empty cluster/);
  });
});
