/** The rows of the command table that change leases or the lease clock, with their codecs. */

import {
  encodeLeaseGrantRequest,
  encodeLeaseRevokeRequest,
  type Reader,
  readLeaseId,
  toJson,
  type Writer,
  writeLeaseId,
} from "../../../codec/index.ts";
import { andThen } from "../../../lib/async/maybe-promise.ts";
import { RequestError } from "../../../lib/errors.ts";
import { LEASE_TIME_UNKNOWN } from "../../lease/index.ts";
import { readSetOfKeys } from "../../mvcc/index.ts";
import type { CommandOf } from "../command.ts";
import { UnknownFieldError } from "../unknown-field.ts";
import { type CommandSpec, type CommandState, headerOnly } from "./command-spec.ts";

type FixedLease = CommandOf<"leaseTick">["fixed"][number];

const LEADER_ONLY = "only the leader may propose commands that control lease expiry";

export const leaseGrant: CommandSpec<"leaseGrant"> = {
  tag: 0x42,
  write: writeLeaseGrant,
  read: readLeaseGrant,
  isWellFormed: ({ id, ttl }) => id !== 0n && ttl > 0,
  // Another member's lease clock may be hours ahead of this leader's, and the entry would advance the clock by as much.
  validateForwarded: (command) =>
    command.leaseTimeMs === LEASE_TIME_UNKNOWN
      ? undefined
      : "a forwarded lease grant must not carry a timestamp, because only the leader may set one",
  authorize: (_command, checks, caller) => checks.assertKnown(caller),
  hasId: true,
  mayCreateRevision: false,
  isCachedByProposer: false,
  forNextLeader: (command) => ({ ...command, leaseTimeMs: LEASE_TIME_UNKNOWN }),
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: true,
  needsSpace: () => true,
  apply: ({ id, ttl, leaseTimeMs }, state) => {
    state.lessor.grant(id, ttl, leaseTimeMs);
    return { ...headerOnly(state), id, ttl, error: "" };
  },
  describe: (command) => toJson("etcdserverpb.LeaseGrantRequest", encodeLeaseGrantRequest(command)),
};

/** The only command that frees a lease id, which `node/leader/pending-revocations.ts` relies on. */
export const leaseRevoke: CommandSpec<"leaseRevoke"> = {
  tag: 0x4a,
  write: (writer, { request }) => writeLeaseId(writer, request),
  read: (reader) => ({ kind: "leaseRevoke", request: readLeaseId(reader) }),
  isWellFormed: () => true,
  validateForwarded: () => undefined,
  authorize: ({ request }, checks, caller) => checks.assertLease(request.id, caller),
  hasId: true,
  mayCreateRevision: true,
  isCachedByProposer: false,
  // The next leader decides for itself whether the lease has expired.
  forNextLeader: () => undefined,
  readSet: (command, state) =>
    isRevokedInSlices(command, state) ? [] : readSetOfKeys(state.lessor.keysOf(command.request.id) ?? []),
  isAppliedAlone: isRevokedInSlices,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: true,
  needsSpace: () => false,
  apply: ({ request: { id } }, state) => {
    const keys = state.lessor.keysOf(id);
    if (keys === undefined) throw new RequestError("leaseNotFound");
    // A snapshot that is taken before the deletion has finished still contains the lease and all its keys.
    const deleted = state.store.deleteKeys(keys, () => state.lessor.revoke(id));
    return andThen(deleted, () => headerOnly(state));
  },
  describe: ({ request }) => toJson("etcdserverpb.LeaseRevokeRequest", encodeLeaseRevokeRequest(request)),
};

export const leaseTick: CommandSpec<"leaseTick"> = {
  tag: 0x52,
  write: writeLeaseTick,
  read: readLeaseTick,
  isWellFormed: () => true,
  validateForwarded: () => LEADER_ONLY,
  authorize: "membersOnly",
  hasId: true,
  mayCreateRevision: false,
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: (command, { lessor }) => void lessor.tick(command),
  describe: ({ leaseTimeMs, fixed }) => ({
    leaseTimeMs,
    fixed: fixed.map(({ id, deadlineMs }) => ({ ID: String(id), deadlineMs })),
  }),
};

export const leaseFloat: CommandSpec<"leaseFloat"> = {
  tag: 0x5a,
  write: writeLeaseFloat,
  read: readLeaseFloat,
  isWellFormed: () => true,
  validateForwarded: () => LEADER_ONLY,
  authorize: "membersOnly",
  hasId: true,
  mayCreateRevision: false,
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ ids }, { lessor }) => void lessor.float(ids),
  describe: ({ ids }) => ({ IDs: ids.map(String) }),
};

/** Returns whether the lease has too many keys to load from disk at once. The revocation then loads them in steps. */
function isRevokedInSlices({ request }: CommandOf<"leaseRevoke">, { store, lessor }: CommandState): boolean {
  return store.loadsKeys(lessor.keysOf(request.id)?.size ?? 0);
}

function writeLeaseGrant(writer: Writer, command: CommandOf<"leaseGrant">): void {
  writer.int64(0x18, command.leaseTimeMs);
  writer.int64(0x10, command.ttl);
  writer.bigInt64(0x08, command.id);
}

function readLeaseGrant(reader: Reader): CommandOf<"leaseGrant"> {
  let id = 0n;
  let ttl = 0;
  let leaseTimeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) id = reader.bigInt64();
    else if (tag === 0x10) ttl = reader.int64();
    else if (tag === 0x18) leaseTimeMs = reader.int64();
    else throw new UnknownFieldError("a lease grant", tag);
  }
  return { kind: "leaseGrant", id, ttl, leaseTimeMs };
}

function writeLeaseTick(writer: Writer, command: CommandOf<"leaseTick">): void {
  writer.messages(0x12, command.fixed, writeFixedLease);
  writer.int64(0x08, command.leaseTimeMs);
}

function readLeaseTick(reader: Reader): CommandOf<"leaseTick"> {
  let leaseTimeMs = 0;
  const fixed: FixedLease[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) leaseTimeMs = reader.int64();
    else if (tag === 0x12) fixed.push(reader.message(readFixedLease));
    else throw new UnknownFieldError("a lease tick", tag);
  }
  return { kind: "leaseTick", leaseTimeMs, fixed };
}

function writeFixedLease(writer: Writer, lease: FixedLease): void {
  writer.int64(0x10, lease.deadlineMs);
  writer.bigInt64(0x08, lease.id);
}

function readFixedLease(reader: Reader): FixedLease {
  let id = 0n;
  let deadlineMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) id = reader.bigInt64();
    else if (tag === 0x10) deadlineMs = reader.int64();
    else throw new UnknownFieldError("a fixed lease", tag);
  }
  return { id, deadlineMs };
}

function writeLeaseFloat(writer: Writer, command: CommandOf<"leaseFloat">): void {
  writer.packedBigInt64(0x0a, command.ids);
}

function readLeaseFloat(reader: Reader): CommandOf<"leaseFloat"> {
  const ids: bigint[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) reader.packed(ids, readInt64);
    else if (tag === 0x08) ids.push(readInt64(reader));
    else throw new UnknownFieldError("a lease float", tag);
  }
  return { kind: "leaseFloat", ids };
}

function readInt64(reader: Reader): bigint {
  return reader.bigInt64();
}
