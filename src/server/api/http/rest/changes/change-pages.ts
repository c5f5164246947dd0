/** Reads the pages of the query for changes, for the routes under `/v1/changes` and `/v1/history`. */

import { z } from "zod";
import type { ChangeRecord, Gap, PageQuery } from "../../../../../history/change-files/index.ts";
import type { Omissions, PastValue } from "../../../../../lib/api/rest-types.ts";
import type { ByteString } from "../../../../../lib/bytes.ts";
import { limits } from "../../../../../lib/limits.ts";
import type { ChangeResult } from "../../../../change-log/index.ts";
import { readChangePage } from "../../../services/history-reads.ts";
import type { RestRequest } from "../route.ts";
import { jsonKey, jsonValue, keyFields } from "../schemas.ts";

/** The fields that say which changes a page could not list. */
export const omissionFields = {
  compactRevision: z
    .int()
    .optional()
    .describe(
      "Present on the last page if the changes before this revision are no longer kept, and with `isBeforeGrant`.",
    ),
  isBeforeGrant: z
    .boolean()
    .optional()
    .describe(
      "True if the changes before `compactRevision` are left out for the keys that the user was given only afterwards. Those of the user's other keys are listed, so further pages can follow.",
    ),
  gaps: z
    .array(
      z.object({
        from: z.int().describe("The first missing revision."),
        to: z.int().describe("The last missing revision."),
        fromTime: z.iso.datetime().optional().describe("A time that the missing changes follow."),
        toTime: z.iso.datetime().optional().describe("A time that the missing changes precede."),
      }),
    )
    .optional()
    .describe("Revisions within this page that the member's change log lacks. Another member may have them."),
  excluded: z
    .array(z.object(keyFields))
    .optional()
    .describe(
      "Prefixes whose compacted changes are not kept (--change-log-exclude), and may be missing from this page.",
    ),
};

export const droppedValueFields = {
  isThinned: z
    .boolean()
    .optional()
    .describe(
      "True instead of the value if the change log has dropped it at its size limit, or has erased it.",
    ),
  isErased: z.boolean().optional().describe("True if `compact --forget --match` has erased the value."),
};

export function pastValue({ value, isThinned, isErased }: ChangeRecord, keysOnly: boolean): PastValue {
  if (isThinned) return { isThinned, ...(isErased && { isErased }) };
  return keysOnly ? {} : jsonValue(value);
}

/** Returns a time in RFC 3339 format, or undefined for the unknown time 0. */
export function jsonTime(timeMs: number | undefined): string | undefined {
  return timeMs ? new Date(timeMs).toISOString() : undefined;
}

/** Reads the pages of one query, and collects what they say is missing. Use it inside `withHistory`. */
export class ChangePages {
  readonly gaps: Gap[] = [];
  readonly excluded = new Set<ByteString>();
  readonly #request: RestRequest;
  readonly #query: PageQuery;

  constructor(request: RestRequest, query: Omit<PageQuery, "sizeBytesMax"> & Partial<PageQuery>) {
    this.#request = request;
    this.#query = { sizeBytesMax: limits.changePageBytesMax, ...query };
  }

  async read(start: PageQuery["start"], limit = this.#query.limit): Promise<ChangeResult> {
    const page = await readChangePage(this.#request, { ...this.#query, start, limit });
    const { gap } = page;
    if (gap && !this.gaps.some(({ from, to }) => from === gap.from && to === gap.to)) this.gaps.push(gap);
    for (const prefix of page.excluded) this.excluded.add(prefix);
    return page;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<ChangeResult, void> {
    let start: PageQuery["start"];
    do {
      const page = await this.read(start);
      yield page;
      start = page.next;
    } while (start !== undefined);
  }

  /** Returns the `omissionFields` of a response that lists the changes down to the revision `next`, or to the end. */
  omissions(next: number | undefined): Omissions {
    const passed = this.gaps.filter(({ to }) => to >= (next ?? 0));
    const [start] = passed.filter(({ isStart }) => isStart).sort((left, right) => right.to - left.to);
    const gaps = passed
      .filter(({ isStart }) => !isStart)
      .map(({ from, to, fromTimeMs, toTimeMs }) => ({
        from,
        to,
        fromTime: jsonTime(fromTimeMs),
        toTime: jsonTime(toTimeMs),
      }));
    return {
      ...(start && { compactRevision: start.to + 1 }),
      ...(start?.isBeforeGrant && { isBeforeGrant: true }),
      ...(gaps.length > 0 && { gaps }),
      ...(this.excluded.size > 0 && { excluded: [...this.excluded].map(jsonKey) }),
    };
  }
}
