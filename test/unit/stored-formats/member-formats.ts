/** Samples of what a member stores. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { encodeMemberChange, type MemberChange, type PutRequest } from "../../../src/codec/index.ts";
import { FILE_FORMAT } from "../../../src/history/change-files/file-format.ts";
import {
  ChangeDisk,
  ChangeFileWriter,
  type ChangeRecord,
  fileNameOf,
  HistoryStart,
  readKeptLimits,
} from "../../../src/history/change-files/index.ts";
import { type ByteString, EMPTY, fromUtf8 } from "../../../src/lib/bytes.ts";
import { SystemClock } from "../../../src/lib/clock.ts";
import { NodeFs } from "../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { authChange } from "../../../src/server/auth/index.ts";
import { BACKUP_FORMAT } from "../../../src/server/backup-format/etcd/values.ts";
import { openDurableState } from "../../../src/server/bootstrap/create-state.ts";
import type { ChangeLog } from "../../../src/server/change-log/change-log.ts";
import { completeErasure, writeErasureCount } from "../../../src/server/change-log/erasure-record.ts";
import { confChangeType, type SnapshotMetadata } from "../../../src/server/raft/index.ts";
import {
  type Command,
  clusterVersionKnown,
  encodePeerUrls,
  encodeProposed,
  type Origin,
  type StateMachine,
} from "../../../src/server/state/index.ts";
import { rootFormat } from "../../../src/server/storage/disk/index.ts";
import { encodeNewest, encodeRecord } from "../../../src/server/storage/disk/layout.ts";
import {
  DataDir,
  dataDirFormats,
  encodeSnapshot,
  pathsIn,
  type VersionedRecord,
  WalDir,
} from "../../../src/server/storage/index.ts";
import { encodeSnapshotHeader } from "../../../src/server/storage/snapshot/layout.ts";
import { FrameBuilder } from "../../../src/server/storage/wal/format/frame-builder.ts";
import { encodeSegmentHeader, segmentName } from "../../../src/server/storage/wal/format/segment.ts";
import { createState } from "../../simulation/members/state-member.ts";
import { packages } from "../codec/reference.ts";
import { backupOf, joined } from "../server/backup/backup-fixture.ts";
import { commandSamples, sampleTimeline } from "../server/state/command-samples.ts";
import { PlainDiskDatabase } from "../server/storage/disk/plain-disk-database.ts";
import { type Complete, type StoredFormat, TIME_MS, textsIn } from "./format.ts";

const identity = { clusterId: 0xc1n, memberId: 0x51n };
const commandId = { proposer: 0x51n, incarnationId: 2, sequence: 3 };
const hardState = { term: 5, vote: 0x51n, commit: 77 };
const confState = { voters: [1n], learners: [2n], votersOutgoing: [3n], learnersNext: [4n], autoLeave: true };
const metadata: Complete<SnapshotMetadata> = { index: 77, term: 5, confState };
const origin: Complete<Origin> = {
  authorKind: 2,
  author: fromUtf8("ada"),
  note: fromUtf8("a note"),
  operation: fromUtf8("7-ak9tfxtbda"),
};
const record: Complete<VersionedRecord> = {
  key: fromUtf8("key"),
  modRevision: 9,
  sub: 1,
  createRevision: 8,
  version: 2,
  value: fromUtf8("value"),
  lease: -7n,
  tombstone: false,
  stamp: { ...origin, timeMs: TIME_MS },
  streak: 31,
  lastChange: { streak: 2 ** 32 + 35, timeMs: TIME_MS - 1, originHash: 2 ** 31 + 1, authorHash: 2 },
};
const segmentHeader = encodeSegmentHeader({
  ...identity,
  sequence: 1,
  firstIndex: 78,
  sizeBytes: 65_536,
  salt: 2,
  frameSequence: 3,
  chain: 4,
  hardState,
});

interface Descriptor {
  readonly field: readonly { number: number; label: string; type: string; typeName: string }[];
}

/** Returns the numbers and types of the fields of these messages in proto/, and of the messages that they contain. */
function fieldsOf(...names: string[]): unknown[] {
  const found = new Set(names);
  const messages: unknown[] = [];
  for (const name of found) {
    const [, definition] = Object.entries(packages).find(([full]) => `.${full}`.endsWith(`.${name}`))!;
    const { field } = (definition as { type: object }).type as Descriptor;
    for (const { type, typeName } of field) if (type === "TYPE_MESSAGE") found.add(typeName);
    // A name is not stored, but a message that takes over a number is a different one.
    const place = (typeName: string) => [...found].indexOf(typeName);
    messages.push(field.map(({ number, label, type, typeName }) => [number, label, type, place(typeName)]));
  }
  return messages;
}

function put(key: string, value: string, lease = 0n): PutRequest {
  return { ...commandSamples.put.request, key: fromUtf8(key), value: fromUtf8(value), lease };
}

/** Gives a state each kind of content, with a large value and a large deletion, which RocksDB stores in their own ways. */
async function fill(state: StateMachine, afterEach = async () => {}): Promise<StateMachine> {
  const success = Array.from(
    { length: 40 },
    (_, i) => ({ case: "put", request: put(`d/${i}`, "") }) as const,
  );
  const permission = { permType: 2, key: fromUtf8("a"), rangeEnd: fromUtf8("b") } as const;
  const commands: Command[] = [
    { kind: "clusterVersion", version: clusterVersionKnown },
    { kind: "beginTimeline", record: { ...sampleTimeline, firstRevision: 1 } },
    { kind: "commitTime", timeMs: TIME_MS },
    commandSamples.leaseGrant,
    { kind: "put", request: put("leased", "", 8n) },
    ...["1", "2", "3"].map((value) => ({ kind: "put", request: put("zero\0", value) }) as const),
    { kind: "put", request: put("large", "x".repeat(20_000)) },
    { kind: "txn", request: { compare: [], success, failure: [] } },
    { kind: "deleteRange", request: { key: fromUtf8("d/"), rangeEnd: fromUtf8("d0"), prevKv: false } },
    { kind: "deleteRange", request: { key: fromUtf8("zero\0"), rangeEnd: EMPTY, prevKv: false } },
    commandSamples.quotaSet,
    commandSamples.auth,
    { kind: "auth", change: authChange("roleAdd", { name: "r", role: "r" }) },
    { kind: "auth", change: authChange("roleGrantPermission", { name: "r", role: "r", permission }) },
    { kind: "auth", change: authChange("userGrantRole", { name: "u", role: "r" }) },
    commandSamples.alarm,
  ];
  const context = encodePeerUrls(["http://127.0.0.1:2380"]);
  state.applyConfChange({ type: confChangeType.addNode, nodeId: identity.memberId, context });
  for (const [at, command] of commands.entries()) {
    await state.loader?.load(state.prefetchRequests(command));
    state.beginEntry({ index: at + 1, term: 1 });
    state.recordCommandId({ ...commandId, sequence: at + 1 });
    await state.apply(command, true, true, undefined, origin);
    await afterEach();
  }
  return state;
}

/** Returns a change file's summary with the decompressed parts in place of their extents, because Brotli's output may change. */
async function changeFile(): Promise<unknown> {
  const stamp = { ...record.stamp, isTimeUpperBound: true };
  const first: Complete<ChangeRecord> = { ...record, stamp, streak: 3, isThinned: false, isErased: false };
  const records: ChangeRecord[] = [
    first,
    { ...first, modRevision: 10, version: 3, value: fromUtf8("x".repeat(200_000)), stamp: undefined },
    { ...first, modRevision: 11, version: 4, value: EMPTY, streak: 31, isThinned: true },
    { ...first, modRevision: 12, version: 0, value: EMPTY, lease: 0n, tombstone: true },
    ...[13, 14, 15].map((modRevision) => ({
      ...record,
      key: fromUtf8("routine"),
      modRevision,
      version: modRevision,
      stamp: { authorKind: 2, author: origin.author, note: EMPTY, timeMs: TIME_MS },
      streak: 2 ** 32 + 32 * modRevision,
    })),
  ];
  let bytes = Buffer.alloc(0);
  const writer = new ChangeFileWriter({
    get sizeBytes() {
      return bytes.length;
    },
    async append(buffers) {
      bytes = Buffer.concat([bytes, ...buffers]);
    },
  });
  for (const [at, each] of records.entries())
    writer.add({ record: each, previous: records[at - 1]?.key === each.key ? records[at - 1] : undefined });
  const file = { from: 9, to: 16, timelineId: sampleTimeline.id, writtenAtMs: TIME_MS, generation: 1 };
  const loss = { from: 16, to: 16, prefix: fromUtf8("excluded/"), operation: "7-ak9tfxtbda" };
  await writer.finish(
    file,
    file,
    [9, 12].map((revision) => [revision, TIME_MS + revision]),
    [loss],
  );
  const expand = (text: string): unknown =>
    JSON.parse(text, (name, value) => {
      if (!["extent", "times", "losses", "index"].includes(name)) return value;
      const part = brotliDecompressSync(bytes.subarray(value[0], value[0] + value[1]));
      return name === "extent" ? part : expand(`${part}`);
    });
  const trailerAt = bytes.length - 16;
  const summary = bytes.toString("utf8", trailerAt - bytes.readUInt32LE(trailerAt), trailerAt);
  return [fileNameOf(file), expand(summary), bytes.subarray(-8)];
}

export const memberFormats: Record<string, StoredFormat> = {
  // The log and the snapshots pass between members, so only the cluster version can guard their contents.
  "cluster-version": {
    number: clusterVersionKnown,
    samples: {
      "command-fields": () => fieldsOf("ProposedCommand", "MemberChange"),
      commands() {
        const fields = { id: commandId, caller: { user: "u", checkedAt: 4 }, origin, writtenBytesMax: 5n };
        return Object.values(commandSamples).map((command) => encodeProposed({ ...fields, command }));
      },
      "member-change": () =>
        encodeMemberChange({
          id: commandId,
          peerUrls: ["http://a"],
          isPromotion: true,
          learnersMax: 4,
          isPendingVoter: true,
        } satisfies Complete<MemberChange>),
      "state-fields": () => fieldsOf("StateChunk", "AuthRecords"),
      state: async () =>
        Array.fromAsync((await fill(createState())).openSnapshot().chunks, (it) => Buffer.from(it)),
      async "key-erasures"() {
        const state = await fill(createState());
        const command: Command = { kind: "forget", request: { revision: 1, patterns: [fromUtf8("p*")] } };
        state.apply(command);
        const chunks = await Array.fromAsync(state.openSnapshot().chunks, (it) => Buffer.from(it));
        return [encodeProposed({ id: commandId, command }), ...chunks];
      },
      async "expired-hashes"() {
        const state = await fill(createState());
        state.apply({ kind: "auth", change: authChange("userDelete", { name: "u" }) });
        state.apply({ kind: "hashExpiry", timeMs: TIME_MS });
        return state.authorizer.users.encoded();
      },
      async "unchanged-puts"() {
        const state = createState();
        state.apply({ kind: "commitTime", timeMs: TIME_MS });
        state.apply({ kind: "put", request: put("key", "old") }, true, true, undefined, origin);
        state.apply({ kind: "clusterVersion", version: clusterVersionKnown });
        for (const value of ["old", "1", "1", "1", "2"])
          state.apply({ kind: "put", request: put("key", value) }, true, true, undefined, origin);
        return Array.fromAsync(state.openSnapshot().chunks, (it) => Buffer.from(it));
      },
    },
  },
  "data-directory": {
    number: dataDirFormats.last,
    samples: {
      paths: () => Object.values(pathsIn("")).sort(),
      async metadata(folder) {
        const directory = await DataDir.open(new NodeFs(), folder);
        await directory.initialize(identity, "rocksdb", async () => {}, dataDirFormats.last);
        await directory.close();
        return readFileSync(join(folder, "member/metadata"), "utf8").replace(
          /"(release|checksum)":"[^"]+"/g,
          "$1",
        );
      },
      async "wal-location"(folder) {
        const fs = new NodeFs();
        const directory = await DataDir.open(fs, join(folder, "data"));
        await directory.initialize(identity, "memory", async () => {});
        const paths = pathsIn(join(folder, "data/member"));
        await (await WalDir.open(fs, paths, join(folder, "wal"), silentLogger))!.close();
        await directory.close();
        return JSON.stringify([
          readFileSync(paths.walLocation, "utf8"),
          textsIn(join(folder, "wal")),
        ]).replace(/id [-\w]+|path .+?\\n/g, (field) => field.split(" ")[0]!);
      },
      async "change-log-state"(folder) {
        const [fs, paths] = [new NodeFs(), pathsIn(folder)];
        const disk = new ChangeDisk(fs, new SystemClock());
        const start = new HistoryStart(paths.changeLogStart, disk, (text) => text);
        await Object.assign(start, { revision: 3, dropped: { revision: 4, timeMs: TIME_MS } }).sync();
        const settings = { retentionMs: 5, sizeBytesMax: 6, excluded: [] };
        await (await readKeptLimits(fs, paths.changeLogLimits, settings, silentLogger)).save();
        const changeLog = { directory: { disk }, options: { paths } } as unknown as ChangeLog;
        await completeErasure(changeLog, { fingerprint: sampleTimeline.id, progress: 7 });
        return textsIn(folder);
      },
      async "exclusions-and-erasures"(folder) {
        const [fs, paths] = [new NodeFs(), pathsIn(folder)];
        const settings = { retentionMs: 5, sizeBytesMax: 6, excluded: ["a/", "\xff"] as ByteString[] };
        await (await readKeptLimits(fs, paths.changeLogLimits, settings, silentLogger)).save();
        const directory = { disk: new ChangeDisk(fs, new SystemClock()) };
        const state = { timelines: { fingerprint: sampleTimeline.id } };
        await writeErasureCount({ directory, state, options: { paths } } as unknown as ChangeLog, 2);
        return textsIn(folder);
      },
    },
  },
  wal: {
    number: segmentHeader.readUInt32LE(8),
    samples: {
      segment() {
        const frame = new FrameBuilder(Buffer.alloc(16_384));
        frame.snapshotRecord(metadata);
        frame.entries([{ term: 5, index: 78, type: 1, data: Buffer.from("data") }]);
        frame.hardState(hardState);
        return [segmentName(1, 78), segmentHeader, frame.seal(3, 4_096, 4, 2).bytes];
      },
    },
  },
  "snapshot-file": {
    number: encodeSnapshotHeader({ ...identity, metadata }).readUInt32LE(8),
    samples: {
      file: () => joined(encodeSnapshot({ ...identity, metadata }, [Buffer.from("a"), Buffer.from("b")])),
    },
  },
  rocksdb: {
    number: `${dataDirFormats.last}.${rootFormat.whole}`,
    samples: {
      record: () =>
        [record, { ...record, streak: 2 ** 32 + 35, lastChange: undefined }].flatMap((each) => [
          encodeNewest(each),
          encodeRecord(each),
        ]),
      async entries() {
        const database = new PlainDiskDatabase();
        const onFailure = (error: Error) => {
          throw error;
        };
        const opened = await openDurableState({
          database,
          cacheSizeBytes: 1 << 20,
          clock: new SystemClock(),
          onFailure,
        });
        await fill(opened.state, () => opened.durable!.sync());
        const entries = await database
          .iterate({ start: Buffer.of(0), end: Buffer.alloc(5, 0xff) })
          .next(1_000, 1 << 20);
        await opened.close();
        return entries;
      },
    },
  },
  "change-file": { number: FILE_FORMAT, samples: { file: changeFile } },
  backup: {
    number: BACKUP_FORMAT,
    samples: {
      file: async () => backupOf(await fill(createState())),
      "history-fields": () => fieldsOf("BackupHistory"),
      async history() {
        const state = await fill(createState());
        state.apply({ kind: "forget", request: { revision: 2, patterns: [] } });
        state.apply({ kind: "forget", request: { revision: 3, patterns: [fromUtf8("p*")] } });
        return backupOf(state, undefined, {
          excluded: [fromUtf8("a/")],
          files: [[Buffer.from("change file")]],
        });
      },
    },
  },
};
