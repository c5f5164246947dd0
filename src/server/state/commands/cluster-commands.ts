/** The rows of the command table that concern the cluster as a whole, with their codecs. */

import {
  alarmAction,
  encodeAlarmRequest,
  type Reader,
  readAlarmRequest,
  toJson,
  type Writer,
  writeAlarmRequest,
} from "../../../codec/index.ts";
import { clusterVersionCommitTimes, clusterVersionKnown } from "../cluster-version.ts";
import type { CommandOf } from "../command.ts";
import { UnknownFieldError } from "../unknown-field.ts";
import type { CommandSpec } from "./command-spec.ts";

export const alarm: CommandSpec<"alarm"> = {
  tag: 0x62,
  write: (writer, { request }) => writeAlarmRequest(writer, request),
  read: (reader) => ({ kind: "alarm", request: readAlarmRequest(reader) }),
  isWellFormed: () => true,
  validateForwarded: () => undefined,
  authorize: ({ request }, checks, caller) =>
    request.action === alarmAction.get ? checks.assertKnown(caller) : checks.assertRoot(caller),
  hasId: true,
  mayCreateRevision: false,
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ request }, { alarms }) => alarms.apply(request),
  describe: ({ request }) => toJson("etcdserverpb.AlarmRequest", encodeAlarmRequest(request)),
};

export const memberAttributes: CommandSpec<"memberAttributes"> = {
  tag: 0x6a,
  write: writeMemberAttributes,
  read: readMemberAttributes,
  isWellFormed: () => true,
  validateForwarded: () => undefined,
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
  apply: ({ memberId, name, clientUrls }, { membership }) =>
    void membership.setAttributes(memberId, name, clientUrls),
  describe: ({ memberId, name, clientUrls }) => ({ member: memberId.toString(16), name, clientUrls }),
};

export const clusterVersion: CommandSpec<"clusterVersion"> = {
  tag: 0x72,
  write: writeClusterVersion,
  read: readClusterVersion,
  isWellFormed: () => true,
  validateForwarded: ({ version }) =>
    version > clusterVersionKnown ? "this member does not support the proposed cluster version" : undefined,
  authorize: "membersOnly",
  hasId: true,
  mayCreateRevision: false,
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  // A new cluster version can change which keys the following commands access.
  isAppliedAlone: () => true,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ version }, state) => void state.raiseClusterVersion(version),
  describe: ({ version }) => ({ version }),
};

export const commitTime: CommandSpec<"commitTime"> = {
  tag: 0x8a,
  write: writeCommitTime,
  read: readCommitTime,
  isWellFormed: () => true,
  validateForwarded: () =>
    "only the leader may propose the command that records when revisions were committed",
  authorize: "membersOnly",
  hasId: false,
  mayCreateRevision: false,
  isCachedByProposer: false,
  forNextLeader: () => undefined,
  readSet: () => [],
  isAppliedAlone: () => false,
  isWithinKeyLimit: () => true,
  isRejectedIfCorrupt: false,
  needsSpace: () => false,
  apply: ({ timeMs }, state) => {
    if (state.clusterVersion >= clusterVersionCommitTimes) state.commitTimes.record(timeMs);
    return undefined;
  },
  describe: ({ timeMs }) => ({ timeMs }),
};

function writeMemberAttributes(writer: Writer, command: CommandOf<"memberAttributes">): void {
  writer.texts(0x1a, command.clientUrls);
  writer.text(0x12, command.name);
  writer.bigUint64(0x08, command.memberId);
}

function readMemberAttributes(reader: Reader): CommandOf<"memberAttributes"> {
  let memberId = 0n;
  let name = "";
  const clientUrls: string[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) memberId = reader.bigUint64();
    else if (tag === 0x12) name = reader.text();
    else if (tag === 0x1a) clientUrls.push(reader.text());
    else throw new UnknownFieldError("a member's attributes", tag);
  }
  return { kind: "memberAttributes", memberId, name, clientUrls };
}

function writeClusterVersion(writer: Writer, command: CommandOf<"clusterVersion">): void {
  writer.int64(0x08, command.version);
}

function readClusterVersion(reader: Reader): CommandOf<"clusterVersion"> {
  let version = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) version = reader.uint64();
    else throw new UnknownFieldError("a cluster version", tag);
  }
  return { kind: "clusterVersion", version };
}

function writeCommitTime(writer: Writer, command: CommandOf<"commitTime">): void {
  writer.int64(0x08, command.timeMs);
}

function readCommitTime(reader: Reader): CommandOf<"commitTime"> {
  let timeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) timeMs = reader.uint64();
    else throw new UnknownFieldError("a commit time", tag);
  }
  return { kind: "commitTime", timeMs };
}
