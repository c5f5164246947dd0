/** Implements `metastore get`, which reads a key or a range of keys. */

import { Flags } from "@oclif/core";
import {
  ConnectedCommand,
  changesFlag,
  countText,
  hexId,
  keyArg,
  keyArgument,
  keyNotFound,
  keyText,
  noticePrefix,
  type Output,
  pointFlags,
  quotedKey,
  resolveRevision,
  targetFlags,
  toLine,
  toPutRecord,
  toTarget,
  toText,
  wholeNumberFlag,
} from "../cli/framework/index.ts";
import type { PastKeys } from "../cli/past/index.ts";
import type { KeyRange, KeyValue, MetaStoreError, RangeOptions, RangeResult } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";

const sortFields = {
  key: "key",
  version: "version",
  create: "createRevision",
  mod: "modRevision",
  value: "value",
} as const;
const sortKeys = Object.keys(sortFields);
type SortKey = keyof typeof sortFields;
type Result = Omit<RangeResult, "header"> & { readonly header: { readonly revision: number } };

export default class Get extends ConnectedCommand {
  static override summary = "Read a key or a range of keys.";
  static override description =
    `For a single key, prints the value. In a pipe, the default output is exactly the stored bytes. On a terminal, control characters are escaped unless --raw is set. For a range, prints a table on a terminal and otherwise one KEY<TAB>VALUE line per key. The key is printed as by ls. In the value, tabs, newlines, backslashes and control characters are escaped as in C.

With --rev or --at, a compacted state is read from the change log. Exits with code 3 if a single key does not exist. An empty range is not an error.`;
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
    const connected = await this.connect(flags);
    const { client, library } = connected;
    const target = toTarget(library, args.key, args.rangeEnd, flags);
    const options = {
      limit: flags.limit ?? 0,
      keysOnly: flags.keys,
      countOnly: flags.count,
      serializable: flags.serializable,
      ...(sort === undefined ? {} : { sort }),
    };
    const read = async (): Promise<Result> =>
      client.kv.range(target, { ...options, revision: (await resolveRevision(client, flags)) ?? 0 });
    const readPast = async (error: MetaStoreError): Promise<Result> => {
      const { isCompacted, PastStore, rangeOfKey, readKeys, reportLateTimes } = await import(
        "../cli/past/index.ts"
      );
      const needsRecordedTime = error.code === "UNIMPLEMENTED" && connected.changesPath !== undefined;
      if (!isCompacted(error) && !needsRecordedTime) throw error;
      const range = isRange ? (target as KeyRange) : rangeOfKey(args.key);
      const keysOnly = (flags.keys || flags.count) && sort?.by !== "value";
      const store = await PastStore.open(connected);
      await reportLateTimes(out, store, flags.at);
      return toResult(await readKeys(store, range, flags, { keysOnly }), options);
    };
    const result = await (flags.rev || flags.at ? read().catch(readPast) : read());
    if (flags.count) {
      await (out.isJson
        ? out.json({ revision: result.header.revision, count: result.count })
        : out.line(String(result.count)));
      if (!isRange && result.count === 0)
        await noticePrefix(connected, out, { name: "get", key: args.key, parsed });
      return;
    }
    if (!isRange && result.kvs.length === 0) {
      const message = `key ${quotedKey(args.key)} does not exist`;
      throw await keyNotFound(connected, { name: "get", key: args.key, parsed }, message);
    }
    if (out.isJson && !flags.raw) await printJson(out, result, flags.keys);
    else if (isRange || flags.keys) await printRange(out, result, flags.keys);
    else await printOne(out, result.kvs[0]!, flags.raw);
  }
}

/** Sorts and limits keys from the change log as a server does. */
async function toResult({ revision, pages }: PastKeys, { sort, limit }: RangeOptions): Promise<Result> {
  const kvs: KeyValue[] = [];
  for await (const page of pages) kvs.push(...page);
  const field = sortFields[sort?.by ?? "key"];
  const sign = sort?.order === "descend" ? -1 : 1;
  kvs.sort(
    ({ message: left }, { message: right }) =>
      sign * (Number(left[field] > right[field]) - Number(left[field] < right[field])),
  );
  const shown = limit ? kvs.slice(0, limit) : kvs;
  return { header: { revision }, count: kvs.length, kvs: shown, more: shown.length < kvs.length };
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

async function printJson(out: Output, result: Result, isKeysOnly: boolean): Promise<void> {
  if (out.format === "jsonl") {
    const toRecord = (kv: KeyValue) =>
      toPutRecord(kv, { revealsSecrets: true, isKeysOnly, hasMore: result.more || kv !== result.kvs.at(-1) });
    await out.jsonLines(result.kvs.values().map(toRecord));
    return;
  }
  await out.json({
    revision: result.header.revision,
    count: result.count,
    more: result.more,
    kvs: result.kvs.map((kv) => toPutRecord(kv, { revealsSecrets: true, isKeysOnly })),
  });
}

async function printRange(out: Output, result: Result, isKeysOnly: boolean): Promise<void> {
  if (out.format === "table" && !isKeysOnly) {
    const rows = result.kvs.map((kv) => [
      keyText(kv.key),
      String(kv.revision),
      String(kv.version),
      kv.lease === 0n ? "-" : hexId(kv.lease),
      toLine(kv.value),
    ]);
    await out.table(["KEY", "REV", "VERSION", "LEASE", "VALUE"], rows);
  } else {
    const lineOf = (kv: KeyValue) =>
      isKeysOnly ? keyText(kv.key) : `${keyText(kv.key)}\t${toLine(kv.value)}`;
    await out.lines(result.kvs.values().map(lineOf));
  }
  const shown = result.more ? `${result.kvs.length} of ${result.count} keys` : countText(result.count, "key");
  out.remark(`${shown} · rev ${result.header.revision}`);
}

async function printOne(out: Output, kv: KeyValue, isRaw: boolean): Promise<void> {
  if (isRaw || !out.isTerminal) await out.bytes(kv.value);
  else await out.line(toText(kv.value).replace(/\n$/, ""));
  if (isRaw) return;
  if (out.format === "table" && !out.isTerminal && kv.value.at(-1) !== 0x0a) await out.bytes("\n");
  const lease = kv.lease === 0n ? "" : ` · lease ${hexId(kv.lease)}`;
  out.remark(`rev ${kv.revision} · v${kv.version}${lease}`);
}
