/** Lets the undo engine reach a cluster through the REST API. It needs nothing of a browser, so tests can run it in Node. */

import {
  type Change,
  type ClusterPoint,
  type Committed,
  type ConditionalWrite,
  commonFolderOf,
  type Failure,
  type FailureKind,
  type KeyCondition,
  keysIn,
  NO_LEASE,
  type UndoStore,
  type Version,
  type WriteLabel,
} from "../../history/index.ts";
import type { AuthSetList } from "../../lib/api/auth-sets.ts";
import type { ChangePage, ChangeQuery, Interval } from "../../lib/api/change-query.ts";
import type {
  History,
  Identity,
  JsonVersion,
  KeyChange,
  KeyChangeList,
  TxnResult,
} from "../../lib/api/rest-types.ts";
import { type JsonStamp, noteHeader, operationHeader } from "../../lib/api/stamp.ts";
import { type ByteString, OPEN_END, prefixEnd } from "../../lib/text/byte-string.ts";
import { timelineHeader } from "../../lib/timeline.ts";
import { ApiError, DisconnectedError, hasCode } from "../api-errors.ts";
import { readableRangesOf } from "../keys/model/access.ts";
import { keyOf, percentEncode, valueIn } from "../keys/model/bytes.ts";
import { withOptions } from "./filters.ts";

/** Maximum wait for a page of changes. The member reads a whole revision for it, which can have millions of keys. */
const SEARCH_TIMEOUT_MS = 120_000;
/** The limits of `/v1/changes/keys`. A member accepts 16 KiB of headers. */
const PAGE_CHANGES_MAX = 10_000;
const RANGES_MAX = 100;
const RANGES_LENGTH_MAX = 6_000;

const failureKinds: Partial<Record<string, FailureKind>> = {
  "too-many-ops": "tooMany",
  "response-too-large": "tooMany",
  "request-too-large": "tooLarge",
  "lease-not-found": "leaseEnded",
  "no-space": "quota",
  "quota-exceeded": "quota",
  "revision-compacted": "compacted",
  "permission-denied": "forbidden",
};

/** Sends a request. It throws an ApiError unless the status is 2xx, and a DisconnectedError if there is no response. */
export type Send = (path: string, init: RequestInit, timeoutMs?: number) => Promise<Response>;

/** The rejection of a transaction whose keys have since been found unchanged. */
class UnappliedError extends ApiError {}

export class RestStore implements UndoStore {
  readonly failureOf = failureOf;
  readonly #send: Send;
  readonly #signal: AbortSignal | null;
  #readable: readonly Interval[] | undefined;

  constructor(send: Send, signal?: AbortSignal) {
    this.#send = send;
    this.#signal = signal ?? null;
  }

  async now(): Promise<ClusterPoint> {
    return pointOf(await this.#request<{ revision: number }>("/v1/changes/revision"));
  }

  async readableRanges(): Promise<readonly Interval[]> {
    this.#readable ??= readableRangesOf(await this.#request<Identity>("/v1/auth/me"));
    return this.#readable;
  }

  /** Returns undefined for a time in the future, which the route rejects. A period may end then, and the member rejects one that starts then. */
  async revisionAt(timeMs: number): Promise<number | undefined> {
    if (timeMs > Date.now()) return undefined;
    const url = withOptions("/v1/changes/revision", { at: timeOption(timeMs) });
    try {
      return (await this.#request<{ revision?: number }>(url)).revision;
    } catch (error) {
      // The browser's clock can be ahead of the cluster's.
      if (hasCode(error, "future-time")) return undefined;
      throw error;
    }
  }

  async *changePages(query: ChangeQuery): AsyncGenerator<ChangePage<Change>, void> {
    const options = optionsOf(query);
    const ranges = query.ranges.map(keysIn);
    let limit = query.expectedCount ?? PAGE_CHANGES_MAX;
    let cursor: string | undefined;
    do {
      const url = withOptions("/v1/changes/keys", { ...options, limit, cursor });
      const page = await this.#request<KeyChangeList>(url, {}, SEARCH_TIMEOUT_MS);
      yield {
        changes: page.changes.map(toChange).filter(({ key }) => ranges.some((range) => range.has(key))),
        endsWithinRevision: page.endsWithinRevision ?? false,
        gap: page.gap,
        excluded: (page.excluded ?? []).map((prefix) => keyOf(prefix) as ByteString),
        hasOtherKeys: page.hasOtherKeys,
      };
      cursor = page.next;
      limit = Math.min(4 * limit, PAGE_CHANGES_MAX);
    } while (cursor !== undefined);
  }

  async get(keys: readonly ByteString[], revision?: number): Promise<(Version | undefined)[]> {
    const { results } = await this.#transact({
      then: keys.map((key) => ({ get: { keyB64: btoa(key), revision } })),
    });
    return results.map(({ get }) => toVersion(get?.kvs[0]));
  }

  async listKeys(prefix: ByteString): Promise<ByteString[]> {
    const get = { keyB64: btoa(prefix), rangeEndB64: btoa(prefixEnd(prefix)), keysOnly: true };
    const { results } = await this.#transact({ then: [{ get }] });
    return results[0]?.get?.kvs.map((kv) => keyOf(kv) as ByteString) ?? [];
  }

  async isAlive(lease: string): Promise<boolean> {
    try {
      await this.#request(`/v1/leases/${lease}?keys=false`);
      return true;
    } catch (error) {
      if (hasCode(error, "lease-not-found")) return false;
      throw error;
    }
  }

  async stampOf(key: ByteString, revision: number): Promise<JsonStamp | undefined> {
    const url = `/v1/history/?key=${percentEncode(key)}&keysOnly&limit=1&before=${revision + 1}`;
    return (await this.#request<History>(url)).changes.find((change) => change.revision === revision);
  }

  authChanges(operations: readonly string[]): Promise<AuthSetList> {
    return this.#request<AuthSetList>(withOptions("/v1/changes/auth", { operations: operations.join() }));
  }

  async commit(
    writes: readonly ConditionalWrite[],
    { note, operation }: WriteLabel,
    guard?: KeyCondition,
  ): Promise<Committed> {
    const conditions = guard ? [...writes, guard] : writes;
    const txn = {
      if: conditions.map(({ key, modRevision }) => ({ keyB64: btoa(key), mod: modRevision })),
      else: conditions.map(({ key }) => ({ get: { keyB64: btoa(key), keysOnly: true } })),
    };
    const headers = {
      ...(note && { [noteHeader]: encodeURIComponent(note) }),
      ...(operation && { [operationHeader]: operation }),
    };
    const result = await this.#transact({ ...txn, then: writes.map(operationOf) }, headers).catch(
      async (error) => {
        const { kind } = failureOf(error);
        if (kind !== "quota" && kind !== "forbidden") throw error;
        // The browser may have resent the request, and the member may have applied the first copy. The conditions then no longer hold.
        const check = await this.#transact({ ...txn, then: txn.else });
        if (check.succeeded) throw new UnappliedError(error.problem);
        return check;
      },
    );
    const foundRevisions = result.succeeded
      ? undefined
      : result.results.map(({ get }) => get?.kvs[0]?.modRevision ?? 0);
    return { point: pointOf(result), foundRevisions };
  }

  #transact(body: object, headers: Record<string, string> = {}) {
    return this.#request<TxnResult>("/v1/txn", {
      method: "POST",
      headers: { "Content-Type": "application/json", ...headers },
      body: JSON.stringify(body),
    });
  }

  /** Returns the body of the response, and the timeline from its header. */
  async #request<T>(path: string, init: RequestInit = {}, timeoutMs?: number) {
    const response = await this.#send(path, { ...init, signal: this.#signal }, timeoutMs);
    const body = await response.json().catch((error) => Promise.reject(new DisconnectedError(error)));
    return { ...(body as T), timelineId: response.headers.get(timelineHeader) ?? undefined };
  }
}

/**
 * A browser resends a request if a reused connection breaks, so a rejection can belong to the copy of an applied request. The
 * outcome is known only if the first copy must have been rejected too, or if `commit` has checked it.
 */
export function failureOf(error: unknown): Failure {
  if (!(error instanceof ApiError))
    return { kind: error instanceof DisconnectedError ? "temporary" : "other", isUnknown: true };
  const { code, status } = error.problem;
  const kind = failureKinds[code] ?? ([429, 502, 503, 504].includes(status) ? "temporary" : "other");
  const isKnown =
    error instanceof UnappliedError || kind === "tooMany" || kind === "tooLarge" || kind === "quota";
  return { kind, isUnknown: !isKnown };
}

/** The responses lack the cluster's ID. The timeline distinguishes clusters as well. */
function pointOf({ timelineId, revision }: Omit<ClusterPoint, "clusterId">): ClusterPoint {
  return { clusterId: "", timelineId, revision };
}

function optionsOf(query: ChangeQuery): object {
  const { from, to, authors, note, operation, sinceMs, untilMs, only, keysOnly, skipsRoutine } = query;
  return {
    from,
    to,
    ranges: rangesOption(query.ranges),
    // The route takes one author. The engine tests the author of each change anyway.
    author: authors?.length === 1 && authors[0],
    note,
    loose: query.isLoose,
    operation,
    since: sinceMs && timeOption(sinceMs),
    until: untilMs && timeOption(untilMs),
    filter: only && { put: "puts", delete: "deletions" }[only],
    newestFirst: !query.isOldestFirst,
    keysOnly,
    skipsRoutine,
  };
}

/** If the ranges do not fit in a URL, one range around them is requested. The member clips it to the user's permissions. */
function rangesOption(ranges: readonly Interval[]): string {
  const encode = (key: string) => btoa(key).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  const text = ranges.map(({ key, rangeEnd }) => `${encode(key)}.${encode(rangeEnd)}`).join();
  if (ranges.length <= RANGES_MAX && text.length <= RANGES_LENGTH_MAX) return text;
  const bounds: string[] = ranges.flatMap(({ key, rangeEnd }) => [
    key,
    rangeEnd === OPEN_END ? "" : rangeEnd,
  ]);
  const folder = bounds.reduce(commonFolderOf).slice(0, RANGES_LENGTH_MAX / 4) as ByteString;
  return `${encode(folder || OPEN_END)}.${encode(prefixEnd(folder))}`;
}

function timeOption(timeMs: number): string {
  return new Date(Math.max(timeMs, 1)).toISOString();
}

function operationOf({ key, modRevision, after, lease = NO_LEASE }: ConditionalWrite): object {
  const keyB64 = btoa(key);
  if (after === undefined) return { delete: { keyB64 } };
  return {
    put: {
      keyB64,
      valueB64: btoa(after),
      ...(lease === "current" ? { ignoreLease: modRevision > 0 } : { lease }),
    },
  };
}

function toChange(json: KeyChange): Change {
  const { revision, stamp, streak, before, after } = json;
  return {
    key: keyOf(json) as ByteString,
    revision,
    stamp,
    streak,
    before: toVersion(before),
    after: toVersion(after),
    beforeStamp: before?.stamp,
    beforeStreak: before?.streak,
  };
}

function toVersion(json: JsonVersion | undefined): Version | undefined {
  if (json === undefined) return undefined;
  const { lease = NO_LEASE, createRevision, modRevision, version, isThinned, isErased } = json;
  return {
    value: valueIn(json) as ByteString,
    lease,
    createRevision,
    modRevision,
    version,
    ...(isThinned && { isThinned }),
    ...(isErased && { isErased }),
  };
}
