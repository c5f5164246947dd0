import assert from "node:assert/strict";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { SystemClock } from "../../../src/lib/clock.ts";
import { StorageFailure, UsageError } from "../../../src/lib/errors.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { authChange } from "../../../src/server/auth/index.ts";
import {
  type ConfChangeType,
  confChangeType,
  type Entry,
  encodeConfChange,
  entryType,
} from "../../../src/server/raft/index.ts";
import {
  type Command,
  clusterVersions,
  encodeCommand,
  encodePeerUrls,
} from "../../../src/server/state/index.ts";
import { createWal, DataDir, openWal, type Wal } from "../../../src/server/storage/index.ts";
import { dumpWal } from "../../../src/server/wal-dump.ts";
import { SimFs } from "../../simulation/environment/disk.ts";
import { putRequest } from "./node/node-fixture.ts";

type Content = Pick<Entry, "type" | "data">;

function command(body: Command, sequence: number, incarnationId = 1, proposer = 0xan): Content {
  return { type: entryType.normal, data: encodeCommand({ proposer, incarnationId, sequence }, body) };
}

function put(sequence: number, incarnationId?: number, proposer?: bigint): Content {
  return command({ kind: "put", request: putRequest("k", "v") }, sequence, incarnationId, proposer);
}

function change(type: ConfChangeType, nodeId: bigint): Content {
  const context = encodePeerUrls([`http://host:${nodeId}`]);
  return { type: entryType.confChange, data: encodeConfChange({ type, nodeId, context }) };
}

function append(wal: Wal, first: number, term: number, commit: number, contents: Content[]): Promise<void> {
  const entries = contents.map((content, i) => ({ ...content, index: first + i, term }));
  return new Promise((done) =>
    wal.append({ hardState: { term, vote: 0n, commit }, entries, isCommitAwaited: true }, done),
  );
}

function recordSnapshot(wal: Wal, index: number, term: number): Promise<void> {
  const confState = { voters: [0xan], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
  return wal.appendSnapshotRecord({ index, term, confState });
}

/** Creates a member in /data and calls `write` to fill its WAL. */
async function memberWith(write: (wal: Wal) => Promise<void>): Promise<SimFs> {
  const fs = new SimFs({ seed: 1 });
  const identity = { clusterId: 0xcn, memberId: 0xan };
  const options = {
    fs,
    clock: new SystemClock(),
    log: silentLogger,
    segmentBytes: 16_384,
    onFailure() {},
    ...identity,
  };
  const directory = await DataDir.open(fs, "/data");
  await directory.initialize(identity, "memory", ({ wal }) => createWal({ ...options, directory: wal }));
  const { wal } = await openWal({ ...options, directory: directory.paths.wal });
  await write(wal);
  await wal.close();
  await directory.close();
  return fs;
}

async function dumpOf(write: (wal: Wal) => Promise<void>) {
  const dump = await dumpWal(await memberWith(write), "/data");
  return { ...dump, entries: [...dump.entries] };
}

describe("The dump of a member's write-ahead log", () => {
  it("prints requests in the format of the JSON gateway and marks entries beyond the commit index", async () => {
    const empty = { type: entryType.normal, data: new Uint8Array(0) };
    const garbage = { type: entryType.normal, data: Uint8Array.of(0xff) };
    const dump = await dumpOf((wal) =>
      append(wal, 1, 2, 3, [change(confChangeType.addNode, 0xan), empty, garbage, put(7)]),
    );
    assert.deepEqual(JSON.parse(JSON.stringify(dump)), {
      clusterId: "c",
      memberId: "a",
      commitIndex: 3,
      complete: true,
      snapshots: [],
      entries: [
        {
          index: 1,
          term: 2,
          committed: true,
          kind: "memberChange",
          request: { change: "add", member: "a", peerUrls: ["http://host:10"] },
        },
        { index: 2, term: 2, committed: true, kind: "empty" },
        { index: 3, term: 2, committed: true, kind: "invalid" },
        {
          index: 4,
          term: 2,
          committed: null,
          kind: "put",
          id: { member: "a", incarnation: 1, sequence: 7 },
          request: { key: "aw==", value: "dg==" },
        },
      ],
    });
  });

  it("marks a command as skipped if it is a duplicate, or if its proposer has since restarted or been removed", async () => {
    const contents = [
      change(confChangeType.addNode, 0xan),
      change(confChangeType.addNode, 0xbn),
      command({ kind: "clusterVersion", version: clusterVersions.length - 1 }, 1),
      put(3),
      put(2),
      put(3),
      put(1, 2),
      put(4, 1),
      put(1, 1, 0xbn),
      change(confChangeType.removeNode, 0xbn),
      put(2, 1, 0xbn),
    ];
    const { entries } = await dumpOf((wal) => append(wal, 1, 1, contents.length, contents));
    assert.deepEqual(
      entries.flatMap(({ index, skipped }) => (skipped === undefined ? [] : [`${index} ${skipped}`])),
      ["6 repeated", "8 outdated", "11 outdated"],
    );
  });

  it("omits password hashes and token signing keys", async () => {
    const secrets = { name: "alice", passwordHash: "$2a$10$secret", tokenKey: fromUtf8("signing key") };
    const { entries } = await dumpOf((wal) =>
      append(wal, 1, 1, 1, [command({ kind: "auth", change: authChange("userAdd", secrets) }, 1)]),
    );
    assert.equal(JSON.stringify(entries[0]?.request), '{"change":"userAdd","name":"alice"}');
  });

  it("includes entries that are still in the log even if a local snapshot covers them", async () => {
    const dump = await dumpOf(async (wal) => {
      await append(wal, 1, 1, 3, [put(1), put(2), put(3)]);
      await recordSnapshot(wal, 2, 1);
    });
    assert.deepEqual(
      dump.entries.map(({ index }) => index),
      [1, 2, 3],
    );
    assert.deepEqual([dump.complete, dump.snapshots], [true, [{ index: 2, term: 1 }]]);
  });

  it("omits uncommitted entries that a snapshot from the leader replaced, and is then marked as incomplete", async () => {
    const dump = await dumpOf(async (wal) => {
      await append(wal, 1, 1, 1, [put(1), put(2), put(3)]);
      await recordSnapshot(wal, 3, 2);
      await append(wal, 4, 2, 4, [put(4)]);
    });
    assert.deepEqual(
      dump.entries.map(({ index }) => index),
      [1, 4],
    );
    assert.equal(dump.complete, false);
  });

  it("calls no file system operation that writes or locks", async () => {
    const fs = await memberWith((wal) => append(wal, 1, 1, 1, [put(1)]));
    fs.place("/data/member/wal/draft.tmp", Buffer.from("unfinished segment"));
    const readOnly = {
      stat: (path: string) => fs.stat(path),
      readDirectory: (path: string) => fs.readDirectory(path),
      open: (...args: Parameters<SimFs["open"]>) => {
        assert.equal(args[1].access, "read");
        return fs.open(...args);
      },
    };
    assert.equal([...(await dumpWal(readOnly as SimFs, "/data")).entries].length, 1);
  });

  it("fails if the directory holds no member data or the log is corrupt", async () => {
    const fs = await memberWith((wal) => append(wal, 1, 1, 1, [put(1)]));
    await assert.rejects(dumpWal(fs, "/other"), UsageError);
    const segment = (await fs.readDirectory("/data/member/wal")).find((name) => !name.endsWith(".tmp"));
    fs.place(`/data/member/wal/${segment}`, Buffer.alloc(16_384, 1));
    await assert.rejects(dumpWal(fs, "/data"), StorageFailure);
  });
});
