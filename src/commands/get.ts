/** Implements `metastore get`, which reads a key or a range of keys. */

import { Flags } from "@oclif/core";
import {
  ConnectedCommand,
  changesFlag,
  hexId,
  keyArg,
  keyArgument,
  keyNotFound,
  noticePrefix,
  type Output,
  pointFlags,
  quotedKey,
  resolveRevision,
  targetFlags,
  toTarget,
  toText,
  wholeNumberFlag,
} from "../cli/framework/index.ts";
import type { PagedRange } from "../cli/framework/output/range-printer.ts";
import type { PastKeys } from "../cli/past/index.ts";
import type { KeyRange, KeyValue, MetaStoreClient, MetaStoreError, RangeOptions } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";

const sortFields = {
  key: "key",
  version: "version",
  create: "createRevision",
  mod: "modRevision",
  value: "value",
} as const;
const sortKeys = Object.keys(sortFields);
type SortKey = keyof typeof sortFields;

/** The largest page of a range, in bytes. Any one key fits, and a page of unexpectedly large values is requested again in parts. */
const PAGE_BYTES_MAX = limits.valueBytesMax + 1_048_576;

export default class Get extends ConnectedCommand {
  static override summary = "Read a key or a range of keys.";
  static override description =
    `For a single key, prints the value. In a pipe, the default output is exactly the stored bytes. On a terminal, control characters are escaped unless --raw is set. For a range, prints a table on a terminal and otherwise one KEY<TAB>VALUE line per key. The key is printed as by ls. In the value, tabs, newlines, backslashes and control characters are escaped as in C.

A range in key order is printed while it is read, in pages at one revision. If the command fails, its output is incomplete. With --rev or --at, a compacted state is read from the change log. Exits with code 3 if a single key does not exist. An empty range is not an error.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/color",
    "<%= config.bin %> <%= command.id %> config/ --prefix",
    "<%= config.bin %> <%= command.id %> img/logo --raw > logo.png",
    "<%= config.bin %> <%= command.id %> services/ --prefix -o jsonl | jq -r .key",
    "<%= config.bin %> <%= command.id %> config/color --rev 17",
    '<%= config.bin %> <%= command.id %> config/color --at "10m ago"',
  ];
  static override args = {
    key: keyArg,
    rangeEnd: keyArgument({
      description: "Read the keys from KEY up to, but not including, this key.",
    }),
  };
  static override flags = {
    ...targetFlags,
    // `del A B --range` needs the flag, and users preview such a deletion with the same arguments.
    range: Flags.boolean({
      description: "Has no effect, because a second key is always the end of a range.",
      hidden: true,
    }),
    ...pointFlags("Read the keys as they were"),
    changes: changesFlag,
    limit: wholeNumberFlag("Maximum number of keys to return. Default: 0 (no limit).", "<keys>"),
    keys: Flags.boolean({
      description: "Print only the keys, without values.",
      aliases: ["keys-only"],
      exclusive: ["count", "raw"],
    }),
    count: Flags.boolean({
      description: "Print only the number of keys.",
      aliases: ["count-only"],
      exclusive: ["raw"],
    }),
    raw: Flags.boolean({
      description: "Print the raw value without escaping control characters.",
      aliases: ["print-value-only"],
    }),
    sort: Flags.string({
      description: "Sort by key, version, create, mod or value. Append :desc for descending order.",
      helpValue: "<by>",
    }),
    serializable: Flags.boolean({
      description: "Read from the contacted member's local state, which may be stale.",
      exclusive: ["at"],
    }),
  };

  protected override exitsOnBrokenPipe = true;
  protected override readsPastRevisions = true;
  protected override readsChangeLog = true;
  protected override sharesClient = true;

  protected override async execute(): Promise<void> {
    const parsed = await this.parse(Get);
    const { args, flags } = parsed;
    const out = this.outputFor(flags);
    const isRange = args.rangeEnd !== undefined || flags.prefix || flags["from-key"];
    if (flags.raw && isRange)
      throw new UsageError("--raw cannot be used with a range", "specify a single key");
    if (args.key.length === 0 && !isRange) {
      throw new UsageError("the key is empty", 'to read all keys, use get "" --prefix');
    }
    const sort = flags.sort === undefined ? undefined : toSort(flags.sort);
    const isInKeyOrder = sort === undefined || (sort.by === "key" && sort.order === "ascend");
    const isPaged = isRange && isInKeyOrder && !flags.count && !flags.serializable;
    const connected = await this.connect(flags, isPaged ? { maxResponseBytes: PAGE_BYTES_MAX } : {});
    const { client, library } = connected;
    const target = toTarget(library, args.key, args.rangeEnd, flags);
    const options = {
      limit: flags.limit ?? 0,
      keysOnly: flags.keys,
      countOnly: flags.count,
      serializable: flags.serializable,
      ...(sort === undefined ? {} : { sort }),
    };
    const range = target instanceof library.KeyRange ? target : undefined;
    const read = async (): Promise<PagedRange> => {
      const revision = (await resolveRevision(client, flags)) ?? 0;
      if (isPaged && range !== undefined) return await readInPages(client, range, { ...options, revision });
      const { header, count, more, kvs } = await client.kv.range(target, { ...options, revision });
      return { revision: header.revision, count, more, pages: [kvs] };
    };
    const readPast = async (error: MetaStoreError): Promise<PagedRange> => {
      const { isCompacted, PastStore, rangeOfKey, readKeys, reportLateTimes } = await import(
        "../cli/past/index.ts"
      );
      const needsRecordedTime = error.code === "UNIMPLEMENTED" && connected.changesPath !== undefined;
      if (!isCompacted(error) && !needsRecordedTime) throw error;
      const keys = range ?? rangeOfKey(args.key);
      const keysOnly = (flags.keys || flags.count) && sort?.by !== "value";
      const store = await PastStore.open(connected);
      await reportLateTimes(out, store, flags.at);
      const past = await readKeys(store, keys, flags, { keysOnly });
      if (!isInKeyOrder) return await sorted(past, options);
      if (flags.count) return limited(past, await countOf(past), 0);
      // The count is printed before the keys, and a recorder's files have none.
      const count = await countOf(await readKeys(store, keys, { rev: past.revision }, { keysOnly: true }));
      return limited(past, count, options.limit);
    };
    const result = await (flags.rev || flags.at ? read().catch(readPast) : read());
    if (flags.count) {
      await (out.isJson
        ? out.json({ revision: result.revision, count: result.count })
        : out.line(String(result.count)));
      if (!isRange && result.count === 0)
        await noticePrefix(connected, out, { name: "get", key: args.key, parsed });
      return;
    }
    if (!isRange && result.count === 0) {
      const message = `key ${quotedKey(args.key)} does not exist`;
      throw await keyNotFound(connected, { name: "get", key: args.key, parsed }, message);
    }
    if (isRange || flags.keys || (out.isJson && !flags.raw)) {
      const { printRange } = await import("../cli/framework/output/range-printer.ts");
      await printRange(out, result, flags.keys);
    } else for await (const kvs of result.pages) for (const kv of kvs) await printOne(out, kv, flags.raw);
  }
}

/** Reads the first page, which has the revision and the count, and leaves the others to the caller. */
async function readInPages(
  client: MetaStoreClient,
  range: KeyRange,
  {
    revision,
    keysOnly,
    limit,
  }: { readonly revision: number; readonly keysOnly: boolean; readonly limit: number },
): Promise<PagedRange> {
  // This request fails for a compacted revision, and has the store's current revision, which the result reports.
  const current = revision === 0 ? undefined : await client.kv.range(range, { revision, countOnly: true });
  const rest = client.pastPages(range, { revision, keysOnly, limit: limit || undefined });
  const first = (await rest.next()).value!;
  async function* pages(): AsyncGenerator<readonly KeyValue[]> {
    yield first.kvs;
    for await (const { kvs } of rest) yield kvs;
  }
  return limited(
    { revision: (current?.header ?? first).revision, pages: pages() },
    (current ?? first).count,
    limit,
  );
}

/** Applies `--limit` to `count` keys. */
function limited(
  { revision, pages }: Pick<PagedRange, "revision" | "pages">,
  count: number,
  limit: number,
): PagedRange {
  async function* firstPages(): AsyncGenerator<readonly KeyValue[]> {
    let remaining = limit;
    for await (const page of pages) {
      yield page.slice(0, remaining);
      remaining -= page.length;
      if (remaining <= 0) return;
    }
  }
  const more = limit > 0 && count > limit;
  return { revision, count, more, pages: more ? firstPages() : pages };
}

async function countOf({ pages }: PastKeys): Promise<number> {
  let count = 0;
  for await (const page of pages) count += page.length;
  return count;
}

/** Sorts and limits keys from the change log as a server does. */
async function sorted({ revision, pages }: PastKeys, { sort, limit = 0 }: RangeOptions): Promise<PagedRange> {
  const kvs = (await Array.fromAsync(pages)).flat();
  const field = sortFields[sort?.by ?? "key"];
  const sign = sort?.order === "descend" ? -1 : 1;
  kvs.sort(
    ({ message: left }, { message: right }) =>
      sign * (Number(left[field] > right[field]) - Number(left[field] < right[field])),
  );
  return limited({ revision, pages: [kvs] }, kvs.length, limit);
}

function toSort(text: string): NonNullable<RangeOptions["sort"]> {
  const [name, order = "asc", ...rest] = text.toLowerCase().split(":");
  const isKnown = sortKeys.includes(name ?? "");
  if (!isKnown || rest.length > 0 || (order !== "asc" && order !== "desc")) {
    throw new UsageError(
      `invalid --sort ${JSON.stringify(text)}`,
      `use one of ${sortKeys.join(", ")}, optionally followed by :asc or :desc`,
    );
  }
  return { by: name as SortKey, order: order === "asc" ? "ascend" : "descend" };
}

async function printOne(out: Output, kv: KeyValue, isRaw: boolean): Promise<void> {
  if (isRaw || !out.isTerminal) await out.bytes(kv.value);
  else await out.line(toText(kv.value).replace(/\n$/, ""));
  if (isRaw) return;
  if (out.format === "table" && !out.isTerminal && kv.value.at(-1) !== 0x0a) await out.bytes("\n");
  const lease = kv.lease === 0n ? "" : ` · lease ${hexId(kv.lease)}`;
  out.remark(`rev ${kv.revision} · v${kv.version}${lease}`);
}
