/** Helpers that create states and backups in memory for the backup tests. */

import assert from "node:assert/strict";
import type { Member } from "../../../../src/codec/index.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { type TimelineRecord, timelineReason } from "../../../../src/lib/timeline.ts";
import { BackupFile } from "../../../../src/server/backup/backup-file.ts";
import { MAGIC } from "../../../../src/server/backup-format/appendix/layout.ts";
import { type BackupContent, encodeBackup } from "../../../../src/server/backup-format/etcd/index.ts";
import type { AppendixContent } from "../../../../src/server/backup-format/index.ts";
import { confChangeType, emptyConfState } from "../../../../src/server/raft/index.ts";
import { encodePeerUrls, type StateMachine } from "../../../../src/server/state/index.ts";
import type { SnapshotHeader } from "../../../../src/server/storage/index.ts";
import { digestBytes } from "../../../../src/server/util/sha256.ts";
import { applyTo, createState } from "../../../simulation/members/state-member.ts";
import { randomCommands } from "../../../simulation/workload/commands.ts";
import { sourceOf } from "../backup-format/bolt/bolt-fixture.ts";

export const header: SnapshotHeader = {
  clusterId: 0xc1n,
  memberId: 0x51n,
  metadata: { index: 77, term: 5, confState: { ...emptyConfState, voters: [0x51n] } },
};

export const note: BackupContent["note"] = {
  productVersion: "0.1.0",
  takenAtMs: 1_700_000_000_000,
  memberName: "n1",
};

/** Returns a state after random commands. The same seed gives the same state. */
export function busyState(seed: number, commands = 300): StateMachine {
  const state = createState();
  state.applyConfChange({
    type: confChangeType.addNode,
    nodeId: header.memberId,
    context: encodePeerUrls(["http://127.0.0.1:2380"]),
  });
  for (const command of randomCommands(createPrng(seed), commands)) applyTo(state, command);
  return state;
}

/** Returns the record of a timeline. Timelines with a higher `serial` are newer. */
export function timelineOf(serial: number, parent?: TimelineRecord, forkRevision = 0): TimelineRecord {
  const reason = parent === undefined ? timelineReason.bootstrap : timelineReason.restore;
  const id = String(serial).padStart(16, "0");
  return { id, reason, timeMs: serial, firstRevision: 1, parentId: parent?.id ?? "", forkRevision };
}

/** Gives a state a timeline and its ancestors, newest first. */
export function withTimelines(state: StateMachine, ...records: TimelineRecord[]): StateMachine {
  state.timelines.restore({ records, pending: undefined, fingerprint: records[0]!.id });
  return state;
}

/** Encodes a state as a backup, as a server would, and checks its announced size, which excludes the appendix. */
export async function backupOf(
  state: StateMachine,
  of: SnapshotHeader = header,
  kept: Partial<AppendixContent> = {},
): Promise<Buffer> {
  const view = state.openView();
  const history = { commitTimes: state.commitTimes.encode(), excluded: [], files: [], ...kept };
  const { sizeBytes, pieces } = encodeBackup({ header: of, state: view, note, history }, async () => {});
  const bytes = await joined(pieces).finally(() => view.close());
  const appendixAt = bytes.lastIndexOf(MAGIC);
  assert.equal(appendixAt < 0 ? bytes.length : appendixAt + digestBytes, sizeBytes);
  return bytes;
}

export async function joined(pieces: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const found: Uint8Array[] = [];
  for await (const piece of pieces) found.push(Buffer.from(piece));
  return Buffer.concat(found);
}

/** Wraps bytes as an open BackupFile. */
export function fileOf(bytes: Uint8Array, name = "b.snap"): BackupFile {
  const { read } = sourceOf(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
  return new BackupFile(name, bytes.length, { read, close: async () => {} }, undefined);
}

/** Yields the bytes in blocks of at most `blockBytes`. */
export async function* blocksOf(bytes: Uint8Array, blockBytes = 65_536): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += blockBytes) yield bytes.subarray(at, at + blockBytes);
}

/** Returns the number of live keys according to the store. */
export function liveKeys(state: StateMachine): number {
  return state.store.stats().liveKeys;
}

export function idsOf(members: readonly Member[]): string[] {
  return members.map(({ id }) => id.toString(16));
}
