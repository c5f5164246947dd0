/** The URLs and the read requests of the changes view. */

import type { ChangeFilter, ChangeList, RevisionChanges } from "../../lib/api/rest-types.ts";
import { requestJson } from "../api.ts";
import { type Bytes, percentEncode } from "../keys/model/bytes.ts";

/** Maximum wait for a scan of the history. A scan reads a whole revision, which can have millions of keys. */
const SCAN_TIMEOUT_MS = 120_000;

const requestScan = <T>(path: string) => requestJson<T>(path, {}, SCAN_TIMEOUT_MS);

/** Returns the URL of the changes view. */
export function changesUrl(prefix: Bytes, filter: ChangeFilter = "all"): string {
  const options = [prefix && `prefix=${percentEncode(prefix)}`, filter !== "all" && `filter=${filter}`];
  const query = options.filter(Boolean).join("&");
  return query === "" ? "/ui/changes" : `/ui/changes?${query}`;
}

export function listChanges(
  prefix: Bytes,
  filter: ChangeFilter,
  before: number | undefined,
  limit: number,
): Promise<ChangeList> {
  const end = before === undefined ? "" : `&before=${before}`;
  return requestScan(`/v1/changes?prefix=${percentEncode(prefix)}&filter=${filter}&limit=${limit}${end}`);
}

/** Reads one page of the changes that a revision made under `prefix`, with their values. */
export function readRevision(
  revision: number,
  prefix: Bytes,
  offset: number,
  limit: number,
): Promise<RevisionChanges> {
  return requestScan(
    `/v1/changes/${revision}?prefix=${percentEncode(prefix)}&offset=${offset}&limit=${limit}`,
  );
}
