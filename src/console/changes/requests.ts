/** The URLs and the read requests of the changes view. */

import type { ChangeFilter, ChangeList, RevisionChanges } from "../../lib/rest/types.ts";
import { requestJson } from "../api.ts";
import { type Bytes, percentEncode } from "../keys/model/bytes.ts";

/** Returns the URL of the changes view. */
export function changesUrl(prefix: Bytes, filter: ChangeFilter = "unleased"): string {
  const options = [prefix && `prefix=${percentEncode(prefix)}`, filter !== "unleased" && `filter=${filter}`];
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
  return requestJson(`/v1/changes?prefix=${percentEncode(prefix)}&filter=${filter}&limit=${limit}${end}`);
}

/** Reads one page of the changes that a revision made under `prefix`, with their values. */
export function readRevision(
  revision: number,
  prefix: Bytes,
  offset: number,
  limit: number,
): Promise<RevisionChanges> {
  return requestJson(
    `/v1/changes/${revision}?prefix=${percentEncode(prefix)}&offset=${offset}&limit=${limit}`,
  );
}
