/**
 * Checks the timeline that a forced recovery begins. The checkers in test/support/checkers expect consecutive revisions
 * from an empty store, so this module presents the kept part of the parent and the new timeline to them as one history.
 */

import { revisionFloorAt, type TimelineRecord, timelineReason } from "../../../src/lib/timeline.ts";
import type {
  Operation,
  RevisionEvents,
  SerializableRead,
  Violation,
  WatchHistory,
} from "../../support/checkers/index.ts";
import { WALL_START_MS } from "../environment/process.ts";
import type { GoldenHistory, RevisionJump } from "./golden-history.ts";
import type { ViolationRecorder } from "./violation.ts";

/** What the clients saw before a forced recovery. */
export interface ParentTimeline {
  readonly operations: readonly Operation[];
  readonly forkRevision: number;
  /** The time at which the recovered member began to serve clients. */
  readonly endMs: number;
}

interface ClientHistory {
  readonly operations: readonly Operation[];
  readonly serializable: readonly SerializableRead[];
  readonly watches: readonly WatchHistory[];
  readonly log: readonly RevisionEvents[];
}

/** A key below every range that clients read or watch. */
const JUMP_KEY = "A";

/** Checks the record of a forced recovery against the reference histories before and after it. */
export function checkRecord(
  record: TimelineRecord,
  parent: GoldenHistory,
  child: GoldenHistory,
  violationRecorder: ViolationRecorder,
): void {
  const { id, reason, parentId, firstRevision, forkRevision } = record;
  const fail = (invariant: string, detail: string): never =>
    violationRecorder.fail(invariant, `${detail}; the record is ${JSON.stringify(record)}`);
  if (reason !== timelineReason.forced || parentId !== parent.timelineId || id === parentId)
    fail("a forced recovery begins one child timeline", `the parent is ${parent.timelineId}`);
  if (firstRevision <= parent.lastRevision || firstRevision !== child.jump?.to) {
    const detail = `the parent ends at ${parent.lastRevision}, and the store is at ${child.lastRevision}`;
    fail("a new timeline begins above every earlier revision", detail);
  }
  if (firstRevision < revisionFloorAt(WALL_START_MS))
    fail("the first revision follows from the clock", `the floor is ${revisionFloorAt(WALL_START_MS)}`);
  const lostRevision = parent.firstDifferenceFrom(child);
  if (lostRevision !== undefined && lostRevision <= forkRevision)
    fail("a new timeline contains its parent up to the fork", `revision ${lostRevision} is lost`);
}

/** Checks that each watch that resumes from a revision of the parent timeline is first cancelled as compacted. */
export function checkOldWatches(watches: readonly WatchHistory[], { to }: RevisionJump): Violation[] {
  return watches.flatMap(({ client, startRevision, responses }) => {
    const first = responses.find(({ kind }) => kind !== "created" && kind !== "resumed");
    if (startRevision === 0 || (first?.kind === "compacted" && first.compactRevision >= to)) return [];
    const detail = `the watch of client ${client} resumed at ${startRevision} and received ${JSON.stringify(first)}`;
    return [{ guarantee: "a watch does not continue in a new timeline", detail }];
  });
}

/**
 * Returns one history with consecutive revisions, in which the jump is a put followed by a compaction. Operations of the
 * parent keep their responses only if they precede the fork. The recovery may or may not have kept the others.
 */
export function joinHistories(
  parent: ParentTimeline,
  jump: RevisionJump,
  child: ClientHistory,
): ClientHistory {
  const inherited = parent.operations.flatMap((operation): Operation[] => {
    const { request, response } = operation;
    const isKept =
      (response?.kind === "txn" || response?.kind === "range") && response.revision < parent.forkRevision;
    if (isKept) return [operation];
    if (request.kind === "range") return [];
    return [{ ...operation, returnMs: Number.POSITIVE_INFINITY, response: undefined }];
  });
  const revision = jump.to;
  const put = { key: JUMP_KEY, value: JUMP_KEY, lease: "" };
  const during = { client: 0, callMs: parent.endMs - 1, returnMs: parent.endMs };
  const recovery: Operation[] = [
    {
      ...during,
      request: { kind: "txn", compares: [], success: [{ kind: "put", ...put }], failure: [] },
      response: { kind: "txn", revision, succeeded: true, results: [{ kind: "put" }] },
    },
    { ...during, request: { kind: "compaction", revision }, response: { kind: "done", revision } },
  ];
  const kv = { ...put, createRevision: revision, modRevision: revision, version: 1 };
  const log = [...child.log, { revision, events: [{ type: "put" as const, kv, prev: undefined }] }];
  log.sort((left, right) => left.revision - right.revision);
  return renumbered({ ...child, operations: [...inherited, ...recovery, ...child.operations], log }, jump);
}

/** Returns a copy of `value` in which the revision after `from` is `to`. Skipped revisions fall between the two. */
function renumbered<T>(value: T, jump: RevisionJump, name = ""): T {
  // The clients' comparisons are all of modification revisions.
  if (typeof value === "number" && /revision$|^equals$/i.test(name) && value > jump.from)
    return (jump.from + (value < jump.to ? 0.5 : value - jump.to + 1)) as T;
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((each) => renumbered(each, jump)) as T;
  return Object.fromEntries(
    Object.entries(value).map(([key, each]) => [key, renumbered(each, jump, key)]),
  ) as T;
}
