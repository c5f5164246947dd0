/** The URLs and the read requests of the changes view. They convert the documents of the REST API to the types of `undo`. */

import type { JsonStamp } from "../../lib/api/stamp.ts";
import {
  type ChangeList,
  isWithinPause,
  type JsonVersion,
  type KeyChangeList,
  type SetConditions,
} from "../../undo/change-list.ts";
import { type Change, type ChangeSet, joinChangeSets, NO_LEASE, type Version } from "../../undo/index.ts";
import { hasCode, requestJson } from "../api.ts";
import { type Bytes, encodeUtf8, keyOf, percentEncode } from "../keys/model/bytes.ts";
import { joinOmissions } from "../keys/omissions.tsx";
import { valueIn } from "../keys/requests.ts";

/** Maximum wait for a search of the history. A search reads a whole revision, which can have millions of keys. */
const SEARCH_TIMEOUT_MS = 120_000;

/** What the list shows. The view's URL and the requests for the list have the same options. */
export interface Filters extends SetConditions {
  readonly prefix: Bytes;
  readonly author?: string | undefined;
  readonly note?: string | undefined;
}

/** Returns a path with the options that are not empty. The prefix is bytes, and every other option is text. */
function withOptions(path: string, options: object): string {
  const query = Object.entries(options)
    .filter(([, value]) => value)
    .map(
      ([name, value]) => `${name}=${percentEncode(name === "prefix" ? value : encodeUtf8(String(value)))}`,
    );
  return query.length === 0 ? path : `${path}?${query.join("&")}`;
}

/** Returns the URL of the changes view. */
export function changesUrl(filters: Filters): string {
  return withOptions("/ui/changes", filters);
}

/** The pages of a search so far. The times, `next` and `compactRevision` are those of the last page. */
export interface Listing extends Omit<ChangeList, "sets" | "revision"> {
  readonly sets: readonly ChangeSet[];
}

/** Requests the page after `listing`, and returns both as one listing, in which the parts of each set are joined. */
export async function extendListing(
  filters: Filters,
  listing: Listing | undefined,
  limit: number,
  signal: AbortSignal,
): Promise<Listing> {
  const url = withOptions("/v1/changes", { ...filters, limit, before: listing?.next });
  const page = await requestJson<ChangeList>(url, { signal }, SEARCH_TIMEOUT_MS);
  const older = new Set<ChangeSet>(
    page.sets.map((set) => ({
      ...set,
      commonPrefix: keyOf(set.commonPrefix),
      sample: set.sample.map((each) => ({ key: keyOf(each), type: each.type })),
    })),
  );
  const isAtFirstChange = page.startTime !== undefined && page.compactRevision === undefined;
  const continued = (listing?.sets ?? []).map((set) => {
    if (!set.isPartial) return set;
    for (const part of older) {
      const joined = joinChangeSets(set, part);
      if (joined !== undefined && older.delete(part)) return joined;
    }
    return { ...set, isPartial: !isAtFirstChange && isWithinPause(page.searchedTime, set.stamp.time) };
  });
  return {
    ...page,
    ...joinOmissions(listing, page),
    sets: [...continued, ...older].sort((left, right) => right.from - left.from),
    leasedCount: (listing?.leasedCount ?? 0) + page.leasedCount,
  };
}

/** The options of `GET /v1/changes/keys`. */
export interface ChangeQuery extends Pick<Filters, "prefix" | "author" | "note" | "filter"> {
  readonly from: number;
  readonly to?: number;
  readonly keysOnly?: boolean;
}

export interface ChangePage extends Omit<KeyChangeList, "changes"> {
  readonly changes: readonly (Change & { readonly beforeStamp: JsonStamp | undefined })[];
}

/** Returns a query that includes the changes of a set. Its filters are not exact, so the result still needs a `ChangeSetFilter`. */
export function queryOf({ from, to, stamp: { author, note } }: ChangeSet, prefix: Bytes): ChangeQuery {
  return { prefix, from, to, author, note };
}

export async function readChangePage(
  query: ChangeQuery,
  cursor: string | undefined,
  signal: AbortSignal,
): Promise<ChangePage> {
  const url = withOptions("/v1/changes/keys", { ...query, cursor });
  const page = await requestJson<KeyChangeList>(url, { signal }, SEARCH_TIMEOUT_MS);
  const changes = page.changes.map(({ revision, stamp, before, after, ...name }) => ({
    key: keyOf(name),
    revision,
    stamp,
    before: toVersion(before),
    after: toVersion(after),
    beforeStamp: before?.stamp,
  }));
  return { ...page, changes };
}

export async function* readChangePages(
  query: ChangeQuery,
  signal: AbortSignal,
): AsyncGenerator<ChangePage, void> {
  let cursor: string | undefined;
  do {
    const page = await readChangePage(query, cursor, signal);
    yield page;
    cursor = page.next;
  } while (cursor !== undefined);
}

export function toVersion(json: JsonVersion | undefined): Version | undefined {
  if (json === undefined) return undefined;
  const { lease = NO_LEASE, createRevision, modRevision } = json;
  return { value: valueIn(json), lease, createRevision, modRevision };
}

/** Returns those of the leases that still exist. */
export async function aliveLeasesOf(leases: Iterable<string>, signal: AbortSignal): Promise<Set<string>> {
  const alive = new Set(leases);
  alive.delete(NO_LEASE);
  for (const lease of alive) {
    await requestJson(`/v1/leases/${lease}?keys=false`, { signal }).catch((error) => {
      if (!hasCode(error, "lease-not-found")) throw error;
      alive.delete(lease);
    });
  }
  return alive;
}
