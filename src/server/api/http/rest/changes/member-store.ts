/** Lets the undo engine read this member's history for one page of `GET /v1/changes`. Use it inside `withHistory`. */

import type { PageQuery } from "../../../../../history/change-files/index.ts";
import { toChanges, toVersion } from "../../../../../history/change-files/to-change.ts";
import {
  type Change,
  type ClusterPoint,
  type HistoryStore,
  UndoError,
  type Version,
} from "../../../../../history/index.ts";
import {
  ANY_UNDO,
  type ChangePage,
  type ChangeQuery,
  type Interval,
} from "../../../../../lib/api/change-query.ts";
import { type ByteString, EMPTY } from "../../../../../lib/bytes.ts";
import { grpcCode, StatusError } from "../../../../../lib/errors.ts";
import { limits } from "../../../../../lib/limits.ts";
import { hexId } from "../../../../../lib/text/format.ts";
import { MissingChangesError } from "../../../../change-log/index.ts";
import { readableRanges, readRangeAt, revisionAt } from "../../../services/history-reads.ts";
import type { RestRequest } from "../route.ts";
import { ChangePages } from "./change-pages.ts";

/** Maximum number of changes that are read at a time. */
const BATCH_CHANGES = 1_000;
/** Size of the values that the engine gets in one step. It decodes those of Kubernetes synchronously. */
const STEP_BYTES = 64 * 1024;

type ListRequest = RestRequest<{ readonly limit: number }>;

export class MemberStore implements HistoryStore {
  readonly failureOf = () => ({ kind: "other", isUnknown: false }) as const;
  /** The pages of the first query, which is the list's own, and the position at which it continues. */
  listed: ChangePages | undefined;
  next: PageQuery["start"];
  readonly #request: ListRequest;
  readonly #ranges: readonly Interval[];
  /** The time after which no further query, such as that for undos, reads another page. */
  readonly #lookUpDeadlineMs: number;

  /** @param ranges - The ranges of the list, which `withHistory` has authorized. */
  constructor(request: ListRequest, ranges: readonly Interval[]) {
    this.#request = request;
    this.#ranges = ranges;
    this.#lookUpDeadlineMs = request.clock.nowMs() + 2 * limits.changeSearchMsMax;
  }

  now(): Promise<ClusterPoint> {
    const { clusterId, state, kv } = this.#request.operations.node;
    return Promise.resolve({
      clusterId: hexId(clusterId),
      timelineId: state.timelines.id,
      revision: kv.currentRevision,
    });
  }

  readableRanges(): Promise<readonly Interval[]> {
    return Promise.resolve(this.#ranges);
  }

  revisionAt(timeMs: number): Promise<number | undefined> {
    return knownRevisionAt(this.#request, timeMs);
  }

  isAlive(lease: string): Promise<boolean> {
    const { lessor } = this.#request.operations.node.state;
    return Promise.resolve(lessor.has(BigInt.asIntN(64, BigInt(`0x${lease}`))));
  }

  changePages(query: ChangeQuery): AsyncIterable<ChangePage<Change>> {
    return this.listed === undefined ? this.#list(query) : this.#lookUp(query);
  }

  /** A key that the user may not read at that revision counts as missing. */
  async get(keys: readonly ByteString[], revision = 0): Promise<(Version | undefined)[]> {
    const versions: (Version | undefined)[] = [];
    for (const key of keys) {
      const [range] = await readableRanges(this.#request, { key, rangeEnd: EMPTY });
      const found =
        range &&
        (await readRangeAt(this.#request, {
          ...range,
          revision,
          limit: 1,
          keysOnly: false,
          isCounted: false,
        }).catch((error: unknown) => {
          if (!(error instanceof MissingChangesError && error.gap.isBeforeGrant)) throw error;
        }));
      versions.push(toVersion(found?.records[0]));
    }
    return versions;
  }

  /** The batches start small, so that the search finds few more sets than were requested. */
  async *#list(query: ChangeQuery): AsyncGenerator<ChangePage<Change>, void> {
    let { limit } = this.#request.query;
    this.listed = new ChangePages(this.#request, { ...query, ranges: this.#ranges, limit });
    do {
      const page = await this.listed.read(this.next, limit);
      this.next = page.next;
      limit = Math.min(2 * limit, BATCH_CHANGES);
      yield { ...page, changes: toChanges(page.changes, query) };
    } while (this.next !== undefined);
  }

  /** If the time is up, sets stay unmarked, and Kubernetes' changes are listed as single revisions. */
  async *#lookUp(query: ChangeQuery): AsyncGenerator<ChangePage<Change>, void> {
    const request = this.#request;
    const isForUndos = query.operation === ANY_UNDO;
    const ranges = isForUndos ? this.#ranges : await readableRanges(request, ...query.ranges);
    if (ranges.length === 0) return;
    const pages = new ChangePages(request, { ...query, ranges, limit: BATCH_CHANGES });
    let start: PageQuery["start"];
    const hasTime = () => request.clock.nowMs() < this.#lookUpDeadlineMs;
    reading: while (hasTime()) {
      const page = await pages.read(start);
      const changes = toChanges(page.changes, query);
      for (let count = stepLengthOf(changes); count < changes.length; count = stepLengthOf(changes)) {
        const endsWithinRevision = changes[count - 1]?.revision === changes[count]?.revision;
        yield { changes: changes.splice(0, count), endsWithinRevision, gap: undefined, excluded: [] };
        await request.clock.timeSlices.nextInTurn();
        if (!hasTime()) break reading;
      }
      yield { ...page, changes };
      start = page.next;
      if (start === undefined) return;
    }
    if (!isForUndos) throw new UndoError({ kind: "tooLarge" }, "the search takes too long for one request");
  }
}

function stepLengthOf(changes: readonly Change[]): number {
  let sizeBytes = 0;
  for (const [index, { before, after }] of changes.entries()) {
    if (sizeBytes >= STEP_BYTES) return index;
    sizeBytes += (before?.value.length ?? 0) + (after?.value.length ?? 0);
  }
  return changes.length;
}

/** Returns the last revision up to a time, or undefined if that is unknown or ambiguous. Call this inside `withHistory`. */
export async function knownRevisionAt(request: RestRequest, timeMs: number): Promise<number | undefined> {
  try {
    return await revisionAt(request, Math.max(timeMs, 1), { hasBudget: true });
  } catch (error) {
    if (error instanceof StatusError && error.grpc === grpcCode.failedPrecondition) return undefined;
    throw error;
  }
}
