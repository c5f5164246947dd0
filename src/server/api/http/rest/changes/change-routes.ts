/** The routes under `/v1/changes`, which list change sets and the changes of single keys. Both cover only what the user may read. */

import { z } from "zod";
import { toAuthHistory } from "../../../../../codec/index.ts";
import type { ChangeRecord, Interval } from "../../../../../history/change-files/index.ts";
import { changeTypes, commonFolderOf } from "../../../../../history/index.ts";
import { isOperationFilter } from "../../../../../lib/api/change-query.ts";
import type { JsonVersion, KeyChangeList } from "../../../../../lib/api/rest-types.ts";
import { type ByteString, EMPTY, fromBytes, toUtf8 } from "../../../../../lib/bytes.ts";
import { RequestError } from "../../../../../lib/errors.ts";
import { limits } from "../../../../../lib/limits.ts";
import { hexId } from "../../../../../lib/text/format.ts";
import {
  authSetsOfOperations,
  type BusyRun,
  type ChangeSet,
  SAMPLE_KEYS_MAX,
} from "../../../../../undo/index.ts";
import { readableRanges, withHistory, withHistoryBudget } from "../../../services/history-reads.ts";
import { prefixRange } from "../keys/read.ts";
import { invalidRequest } from "../problem.ts";
import { defineRoute, type RestRequest, type Route } from "../route.ts";
import {
  bytesOption,
  flagOption,
  jsonKey,
  jsonStampOf,
  keyFields,
  keyValueSchema,
  revisionSchema,
  stampFields,
} from "../schemas.ts";
import { pastTimeMsOf, pastTimeOption, timeMsOf, timeOption } from "../time-option.ts";
import { ChangePages, droppedValueFields, omissionFields, pastValue } from "./change-pages.ts";
import { searchChangeSets } from "./change-set-search.ts";
import { knownRevisionAt } from "./member-store.ts";

const stampSchema = z
  .object(stampFields)
  .meta({ id: "Stamp", description: "Who made a change, when and why." });
const readRevision = z.int().describe("The revision at which the history was read.");
const optionalTime = (description: string) =>
  z.iso.datetime({ offset: true }).optional().describe(description);

const changeSetSchema = z
  .object({
    id: z.string().describe("The ID with which `metastore undo` takes back these changes."),
    undone: z
      .enum(["all", "part"])
      .optional()
      .describe("Present if an undo has taken back all of the changes, or some."),
    deletedObject: z
      .string()
      .optional()
      .describe("The key of a Kubernetes object, if the set is its deletion with what that took along."),
    from: z.int().describe("The revision of the first change."),
    to: z.int().describe("The revision of the last change."),
    stamp: stampSchema.describe("The author and the note, with the time of the first change."),
    endTime: optionalTime("The time of the last change."),
    counts: z
      .object({
        created: z.int().describe("Puts of missing keys."),
        changed: z.int().describe("Puts of existing keys."),
        deleted: z.int().describe("Deletions."),
      })
      .describe("The number of changes of each type."),
    keyCount: z
      .int()
      .optional()
      .describe("The number of different keys. Absent if there were too many to compare."),
    commonPrefix: z.object(keyFields).describe("A prefix of all keys that is empty or ends with a slash."),
    sample: z
      .array(z.object({ ...keyFields, type: z.enum(changeTypes).describe("The last change to the key.") }))
      .describe(`At most ${SAMPLE_KEYS_MAX} of the keys.`),
    isPartial: z
      .boolean()
      .describe("True if the search ended within the set, which may therefore have begun earlier."),
  })
  .meta({
    id: "ChangeSet",
    description: "An operation, or the changes that one author made with one note, without a long pause.",
  });

const busyRunSchema = z
  .object({
    ...keyFields,
    from: z.int().describe("The revision of the oldest write that the page has found."),
    to: z.int().describe("The revision of the last write."),
    count: z.int().describe("The number of writes from the start of the run up to `to`."),
    stamp: stampSchema.describe("The author, time and note of the write at `from`."),
    endTime: optionalTime("The time of the last write."),
    isPartial: z.boolean().describe("True if the run began before `from`."),
  })
  .meta({ id: "BusyRun", description: "Consecutive writes of a key that is rewritten all the time." });

export type ChangeList = z.infer<typeof changeListSchema>;

const changeListSchema = z
  .object({
    revision: readRevision,
    sets: z.array(changeSetSchema).describe("The change sets, in descending order of `from`."),
    busy: z.array(busyRunSchema).describe("The runs of busy keys, whose writes are in no set."),
    leasedCount: z
      .int()
      .describe(
        "The number of searched changes that are in no set, because their revisions only put, released or expired keys with leases.",
      ),
    searchedTime: optionalTime("The time back to which the history has been searched."),
    startTime: optionalTime("The time at which the readable history starts, if the search has reached it."),
    next: z.int().optional().describe("The `before` option of the next page. Absent on the last page."),
    ...omissionFields,
  })
  .meta({ id: "ChangeList", description: "One page of change sets." });

const versionSchema = keyValueSchema.omit({ key: true, keyB64: true }).extend(droppedValueFields);
const streakSchema = z
  .int()
  .optional()
  .describe(
    "An opaque number from which undo recognizes a put that changed nothing, and a key that changes all the time.",
  );

const gapSchema = z.object({
  from: z.int().describe("The first missing revision."),
  to: z.int().describe("The last missing revision."),
  fromTimeMs: z.int().describe("A time that the missing changes follow, in milliseconds since 1970, or 0."),
  toTimeMs: z.int().describe("A time that the missing changes precede, in milliseconds since 1970, or 0."),
  isStart: z.boolean().describe("True if nothing older is kept either."),
  isBeforeGrant: z
    .boolean()
    .optional()
    .describe(
      "True if the user was given some of the keys only after these revisions. The changes of its other keys are still listed, and several pages can have the same gap.",
    ),
});

const RANGES_MAX = 100;
const PAGE_CHANGES_MAX = 10_000;
const filteredTypes = { all: undefined, puts: "put", deletions: "delete" } as const;

const rangesOption = z
  .string()
  .regex(
    /^[\w-]+(\.[\w-]*)?(,[\w-]+(\.[\w-]*)?)*$/,
    "expected KEY or KEY.END in base64url without padding, separated by commas",
  )
  .refine((text) => text.split(",").length <= RANGES_MAX, `expected at most ${RANGES_MAX} ranges`)
  .transform((text) => text.split(",").map(parseRange));

function parseRange(text: string): Interval {
  const [key = EMPTY, rangeEnd = EMPTY] = text
    .split(".")
    .map((part) => fromBytes(Buffer.from(part, "base64url")));
  return { key, rangeEnd };
}

const keyChangeSchema = z
  .object({
    ...keyFields,
    revision: z.int().describe("The revision of the change."),
    stamp: stampSchema.describe("The author, time and note of the change."),
    streak: streakSchema,
    before: versionSchema
      .extend({
        stamp: stampSchema.describe("The author, time and note of that version."),
        streak: streakSchema,
      })
      .optional()
      .describe("The version that the change replaced. Absent if the change created the key."),
    after: versionSchema.optional().describe("The new version. Absent for a deletion."),
  })
  .meta({ id: "KeyChange", description: "A put or a deletion of one key." });

const keyChangeListSchema = z
  .object({
    revision: readRevision,
    changes: z
      .array(keyChangeSchema)
      .describe("The changes. Those of one revision are in the order in which they were made."),
    endsWithinRevision: z
      .boolean()
      .optional()
      .describe("True if the next page may continue the last revision of this one."),
    gap: gapSchema
      .optional()
      .describe("The revisions that follow the changes of this page, and that cannot be read."),
    hasOtherKeys: z
      .boolean()
      .optional()
      .describe("True on at least one page if `operation` has also changed other keys."),
    next: z.string().optional().describe("The `cursor` option of the next page. Absent on the last page."),
    ...omissionFields,
    compactRevision: omissionFields.compactRevision.describe(
      "Present if the changes before this revision were requested, but are no longer kept.",
    ),
  })
  .meta({ id: "KeyChangeList", description: "One page of the changes in a span of revisions." });

const selectionSchema = z.object({
  prefix: bytesOption.optional().describe("Consider only the keys that start with this prefix."),
  author: bytesOption
    .optional()
    .describe("Consider only the changes of this author, and those whose author is unknown."),
  note: z
    .string()
    .max(limits.noteBytesMax)
    .optional()
    .describe("Consider only the changes whose note contains these whole words."),
});
const filterOption = z.enum(["all", "deletions"]).default("all");

const shared = {
  method: "GET",
  tag: "History",
  rpc: "/etcdserverpb.KV/Range",
  policy: { access: "user", servedBy: "voters" },
} as const;

const listChanges = defineRoute({
  ...shared,
  path: "/v1/changes",
  id: "listChanges",
  summary: "List the recent change sets",
  description:
    "Returns the change sets among the keys that the user may read, newest first. One request searches for about a second, so a page can be short or empty. Use `next` to detect the last page. A set can be divided between pages. Its newer part then has `isPartial`, and an ID that selects the whole set. The options narrow the changes, so a set and its ID cover only the changes that pass them.",
  query: selectionSchema.extend({
    since: pastTimeOption("Leave out the changes before this time."),
    until: timeOption("Leave out the changes after this time."),
    filter: filterOption.describe("`deletions` leaves out the puts."),
    limit: z
      .int()
      .min(1)
      .max(limits.httpChangesPageMax)
      .default(50)
      .describe("Number of sets after which the search ends. It reads in batches, so a page can have more."),
    before: revisionSchema.optional().describe("Search only lower revisions."),
  }),
  responses: { 200: { description: "One page of change sets.", schema: changeListSchema } },
  errors: { 403: "The user may not read any key under the prefix." },
  async handle(request) {
    const { prefix = EMPTY, since, until, filter, before } = request.query;
    const { ranges, authors, note } = await selectionOf(request);
    const page = await withHistory(request, ranges, () =>
      searchChangeSets(request, ranges, {
        prefixes: [prefix],
        authors: authors.length > 0 ? authors : undefined,
        note: note || undefined,
        since: since === undefined ? undefined : new Date(pastTimeMsOf(since, "since", request)),
        until: until === undefined ? undefined : new Date(timeMsOf(until, "until", request.clock)),
        revisions: before === undefined ? undefined : { from: 1, to: before - 1 },
        isDeletionsOnly: filter === "deletions",
      }),
    );
    return {
      status: 200,
      json: { ...page, sets: page.sets.map(jsonChangeSet), busy: page.busy.map(jsonBusyRun) },
    };
  },
});

const foundRevisionSchema = z
  .object({
    revision: z
      .int()
      .optional()
      .describe(
        "Absent if the history does not reach back to `at`, or if a clock that was set back makes that time ambiguous.",
      ),
  })
  .meta({ id: "FoundRevision", description: "The last revision up to a time." });

const findRevision = defineRoute({
  ...shared,
  path: "/v1/changes/revision",
  id: "findRevision",
  summary: "Find the revision of a time",
  description: "Returns the last revision up to a time. The user needs no permission for any key.",
  query: z.object({ at: pastTimeOption("The time. The default is the present.") }),
  responses: { 200: { description: "The revision.", schema: foundRevisionSchema } },
  async handle(request) {
    const { at } = request.query;
    const { kv } = request.operations.node;
    // Without ranges, this only checks that the user is known.
    await readableRanges(request);
    const revision =
      at === undefined
        ? kv.currentRevision
        : await withHistoryBudget(request, () => knownRevisionAt(request, pastTimeMsOf(at, "at", request)));
    return { status: 200, json: { revision } };
  },
});

const authSetListSchema = z
  .object({
    authEnabled: z.boolean(),
    sets: z
      .array(
        z.object({
          id: changeSetSchema.shape.id,
          undone: changeSetSchema.shape.undone,
          changes: z
            .array(
              z.object({
                name: z.string().describe("`user/NAME` or `role/NAME`."),
                isRemoval: z.boolean().describe("True if the user or role was removed."),
                stamp: stampSchema,
              }),
            )
            .describe("The changes, oldest first."),
        }),
      )
      .describe("One entry for each operation and author, newest first."),
  })
  .meta({ id: "AuthSetList", description: "What some operations have done to users and roles." });

const listAuthChanges = defineRoute({
  method: "GET",
  tag: "History",
  rpc: "/metastorepb.History/AuthChanges",
  path: "/v1/changes/auth",
  id: "listAuthChanges",
  summary: "List an operation's changes to users and roles",
  description:
    "Returns the users and roles that some operations have changed, without their passwords or permissions. It needs the root role.",
  query: z.object({
    operations: z.string().describe("The values of the field `operation` of stamps, separated by commas."),
  }),
  responses: { 200: { description: "The changes.", schema: authSetListSchema } },
  async handle({ operations, call, query }) {
    const { reads, authorizer } = operations.node;
    await reads.waitForReadIndex();
    const history = await operations.asRoot(call, () => toAuthHistory(authorizer.users.records()));
    return { status: 200, json: authSetsOfOperations(history, query.operations.split(",")) };
  },
});

const listKeyChanges = defineRoute({
  ...shared,
  path: "/v1/changes/keys",
  id: "listKeyChanges",
  summary: "Read the changes in a span of revisions",
  description:
    "Returns the changes to the keys that the user may read, each with the version that it replaced. A page ends at about 1 MiB or after about a second, so it can be short or empty. Use `next` to detect the last page.",
  query: selectionSchema.extend({
    from: revisionSchema.describe("The first revision."),
    to: revisionSchema.optional().describe("The last revision. The default is the current one."),
    ranges: rangesOption
      .optional()
      .describe(
        `Up to ${RANGES_MAX} keys or ranges instead of \`prefix\`, separated by commas. Each is \`KEY\` or \`KEY.END\` in base64url without padding. The end is exclusive, and a zero byte means no end.`,
      ),
    since: pastTimeOption("Leave out the changes before this time."),
    until: timeOption("Leave out the changes after this time."),
    operation: z
      .string()
      .refine(isOperationFilter, 'expected the ID of an operation, "none" or "undo"')
      .optional()
      .describe(
        "Consider only the changes of this operation. `none` selects those without one, and `undo` those of every undo.",
      ),
    filter: z.enum(["all", "puts", "deletions"]).default("all").describe("The type of the changes."),
    loose: flagOption(
      "Match `author` and `note` regardless of case, spacing and the order of the words. A word of `note` also matches a part of one.",
    ),
    newestFirst: flagOption("Start with the last revision."),
    skipsRoutine: flagOption(
      "Permit leaving out puts that changed nothing, and the routine writes of busy keys except the first and the newest of each run.",
    ),
    limit: z
      .int()
      .min(1)
      .max(PAGE_CHANGES_MAX)
      .default(limits.httpListKeysMax)
      .describe("Number of changes after which the page ends with the current revision."),
    keysOnly: flagOption("Leave out the values."),
    cursor: z
      .string()
      .regex(/^\d{1,15}-\d{1,9}$/, "expected the field next of the preceding page")
      .optional()
      .describe("The `next` of the preceding page. Repeat the other options with it."),
  }),
  responses: { 200: { description: "One page of changes.", schema: keyChangeListSchema } },
  errors: { 400: "`to` is in the future.", 403: "The user may not read any key under the prefix." },
  async handle(request) {
    const { node } = request.operations;
    const { from, to, filter, keysOnly, cursor, since, until, operation, newestFirst, skipsRoutine, limit } =
      request.query;
    const selection = await selectionOf(request);
    const json = await withHistory(request, selection.ranges, async (): Promise<KeyChangeList> => {
      const revision = node.kv.currentRevision;
      const pages = new ChangePages(request, {
        ...selection,
        isLoose: request.query.loose,
        from,
        to: to ?? revision,
        sinceMs: since === undefined ? 0 : pastTimeMsOf(since, "since", request),
        untilMs: until === undefined ? 0 : timeMsOf(until, "until", request.clock),
        operation,
        only: filteredTypes[filter],
        skipsRoutine,
        keysOnly,
        isOldestFirst: !newestFirst,
        hasPrevious: true,
        limit,
        sizeBytesMax: limits.httpPageBytesMax,
      });
      const [start, sub = 0] = cursor?.split("-").map(Number) ?? [];
      const page = await pages.read(start === undefined ? undefined : { revision: start, sub });
      const changes = page.changes.map(({ record, previous }) => ({
        ...jsonKey(record.key),
        revision: record.modRevision,
        stamp: jsonStampOf(record, node),
        streak: record.streak || undefined,
        before: previous && {
          ...jsonVersion(previous, keysOnly),
          stamp: jsonStampOf(previous, node),
          streak: previous.streak || undefined,
        },
        after: record.tombstone ? undefined : jsonVersion(record, keysOnly),
      }));
      const next = page.next && `${page.next.revision}-${page.next.sub}`;
      const { gap, endsWithinRevision, hasOtherKeys } = page;
      const flags = {
        ...(endsWithinRevision && { endsWithinRevision }),
        ...(hasOtherKeys && { hasOtherKeys }),
      };
      return { revision, changes, next, gap, ...flags, ...pages.omissions(undefined) };
    });
    return { status: 200, json };
  },
});

/** Returns the ranges and the filters of a query. @throws RequestError if the user may read nothing under the prefix. */
async function selectionOf(
  request: RestRequest<z.infer<typeof selectionSchema> & { ranges?: Interval[] | undefined }>,
) {
  const { prefix = EMPTY, ranges: wanted, author, note = "" } = request.query;
  if (wanted && prefix) throw invalidRequest("the request has both prefix and ranges", "remove one of them");
  const ranges = await readableRanges(request, ...(wanted ?? [prefixRange(prefix)]));
  if (ranges.length === 0) throw new RequestError("permissionDenied");
  return { ranges, authors: author ? [toUtf8(author)] : [], note: toUtf8(note as ByteString) };
}

/** Converts a set. A key can be as large as a value, so long keys are left out and a long prefix is shortened. */
function jsonChangeSet(set: ChangeSet): ChangeList["sets"][number] {
  const start = set.commonPrefix.slice(0, limits.httpSampleBytesMax);
  return {
    ...set,
    commonPrefix: jsonKey(commonFolderOf(start, start)),
    sample: set.sample
      .filter(({ key }) => key.length <= limits.httpSampleBytesMax)
      .map(({ key, type }) => ({ ...jsonKey(key), type })),
  };
}

function jsonBusyRun({
  key,
  from,
  to,
  count,
  stamp,
  endTime,
  isPartial,
}: BusyRun): ChangeList["busy"][number] {
  return { ...jsonKey(key), from, to, count, stamp, endTime, isPartial };
}

function jsonVersion(record: ChangeRecord, keysOnly: boolean): JsonVersion {
  const { createRevision, modRevision, version, lease } = record;
  return {
    ...pastValue(record, keysOnly),
    createRevision,
    modRevision,
    version,
    ...(lease !== 0n && { lease: hexId(lease) }),
  };
}

export const changeRoutes: readonly Route[] = [listChanges, listKeyChanges, listAuthChanges, findRevision];
