import assert from "node:assert/strict";
import { UsageError } from "../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import type { ClusterStart } from "../../../../src/server/bootstrap/cluster-bootstrap.ts";
import { openByFlags } from "../../../../src/server/bootstrap/first-start.ts";
import { openMemberStorage } from "../../../../src/server/bootstrap/open-storage.ts";
import { type Entry, entryType, type HardState } from "../../../../src/server/raft/index.ts";
import { DataDir, type MemberIdentity } from "../../../../src/server/storage/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { createState, inMemory } from "../../../simulation/members/state-member.ts";

const before: MemberIdentity = { clusterId: 0xc1n, memberId: 0x51n };
const flagged: MemberIdentity = { clusterId: 0xc2n, memberId: 0x52n };

const openIn = (fs: SimFs) => (identify: () => Promise<MemberIdentity>) =>
  openMemberStorage({
    fs,
    identify,
    path: "/data",
    engine: "memory",
    clock: new SimClock(),
    log: silentLogger,
    openState: async () => inMemory(createState()),
    segmentBytes: 16_384,
    onFailure: () => {},
  });

const decided = async (): Promise<ClusterStart> => ({ kind: "join", identity: flagged, members: [] });
const rejected = (): Promise<ClusterStart> =>
  Promise.reject(new UsageError("the flags do not fit", "Correct the flags."));

/** Returns a file system with the data directory that an earlier start left behind. */
async function leftBehind(hardState: HardState, entries: readonly Entry[]): Promise<SimFs> {
  const fs = new SimFs({ seed: 1 });
  const storage = await openIn(fs)(async () => before);
  if (hardState.term > 0) {
    await new Promise<void>((resolve) => storage.opened.wal.append({ hardState, entries }, resolve));
  }
  await storage.close();
  return fs;
}

async function memberIn(fs: SimFs, decide: () => Promise<ClusterStart>): Promise<bigint> {
  const { storage } = await openByFlags(openIn(fs), decide);
  await storage.close();
  return storage.identity.memberId;
}

const untouched: HardState = { term: 0, vote: 0n, commit: 0 };
const first: Entry = { term: 1, index: 1, type: entryType.normal, data: Buffer.alloc(0) };

describe("Opening a data directory left by an earlier start", () => {
  it("takes the member id from the command-line flags if the member has never taken part in an election", async () => {
    assert.equal(await memberIn(new SimFs({ seed: 1 }), decided), flagged.memberId);
    assert.equal(await memberIn(await leftBehind(untouched, []), decided), flagged.memberId);
    assert.equal(
      await memberIn(await leftBehind({ term: 1, vote: 0n, commit: 1 }, [first]), decided),
      flagged.memberId,
    );
  });

  it("keeps the stored member id regardless of the command-line flags if the member has voted or received an entry from a leader", async () => {
    const entry = { ...first, term: 2 };
    assert.equal(
      await memberIn(await leftBehind({ term: 2, vote: 7n, commit: 0 }, []), decided),
      before.memberId,
    );
    assert.equal(
      await memberIn(await leftBehind({ term: 2, vote: 0n, commit: 0 }, [entry]), rejected),
      before.memberId,
    );
  });

  it("joins the existing cluster instead of bootstrapping a new one if the member has already voted in an election", async () => {
    const bootstrap = async (): Promise<ClusterStart> => ({
      kind: "bootstrap",
      identity: flagged,
      members: [],
      changes: [],
    });
    const fs = await leftBehind({ term: 7, vote: 7n, commit: 0 }, []);
    const { storage, begin } = await openByFlags(openIn(fs), bootstrap);
    await storage.close();
    assert.equal(begin?.kind, "join");
    assert.deepEqual(begin?.identity, before);
  });

  it("handles invalid bootstrap flags by using the stored member id if the Raft log has entries, and by failing and discarding the data if it has none", async () => {
    const waiting = await leftBehind({ term: 1, vote: 0n, commit: 1 }, [first]);
    assert.equal(await memberIn(waiting, rejected), before.memberId);
    const empty = await leftBehind(untouched, []);
    await assert.rejects(memberIn(empty, rejected), /do not fit/);
    assert.equal(await DataDir.holdsMember(empty, "/data"), false);
  });
});
