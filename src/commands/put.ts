/** Implements `metastore put`, which stores a value under a key. */

import { fstatSync } from "node:fs";
import { Args, Flags } from "@oclif/core";
import {
  CommandError,
  type Connected,
  ConnectedCommand,
  exitCode,
  hexId,
  isTooLarge,
  keyArg,
  keyText,
  noteFlag,
  type Output,
  parseDuration,
  parseLeaseId,
  quotedKey,
  readInput,
  toJsonField,
  toLine,
  tooLargeHint,
  toPutRecord,
  wholeNumberFlag,
} from "../cli/framework/index.ts";
import { reportWrites, writesAt } from "../cli/framework/output/undo-hint.ts";
import type { Compare, MetaStoreError, PutResult } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import { commandText } from "../lib/text/command-text.ts";

export default class Put extends ConnectedCommand {
  static override summary = "Store a value under a key.";
  static override description =
    `The value is stored exactly as given. Input from stdin ("-") or --file is not trimmed or decoded. The command reads at most ${limits.valueBytesMax / 2 ** 20} MiB, and the server accepts as much as its --max-request-bytes allows.

To make the write conditional, use one of --if-absent, --if-rev and --if-value. If the condition fails, nothing is stored and the exit code is 6. --ttl creates a lease for this key alone, so the key is deleted when the lease expires.`;
  static override hiddenAliases = ["set"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/color blue",
    "<%= config.bin %> <%= command.id %> img/logo - < logo.png",
    "<%= config.bin %> <%= command.id %> session/42 alice --ttl 30s",
    "<%= config.bin %> <%= command.id %> config/color green --if-rev 17",
  ];
  static override args = {
    key: keyArg,
    value: Args.string({
      ignoreStdin: true,
      description: "Value, as UTF-8 text. Use - to read it from stdin. After --, a - is the value itself.",
    }),
  };
  static override flags = {
    file: Flags.string({ description: "Read the value from this file (- for stdin).", helpValue: "<file>" }),
    ttl: Flags.string({
      description: "Delete the key after this time, such as 30s or 5m (whole seconds).",
      helpValue: "<duration>",
      exclusive: ["lease", "ignore-lease"],
    }),
    lease: Flags.string({
      description: "Attach the key to the lease with this hexadecimal id.",
      helpValue: "<id>",
      exclusive: ["ignore-lease"],
    }),
    prev: Flags.boolean({ description: "Print the previous key and value.", aliases: ["prev-kv"] }),
    "if-absent": Flags.boolean({
      description: "Write only if the key does not exist.",
      exclusive: ["if-rev", "if-value"],
    }),
    "if-rev": wholeNumberFlag(
      "Write only if the key was last modified at this revision (with 0, only if the key does not exist).",
      "<revision>",
    ),
    "if-value": Flags.string({
      description: "Write only if the key currently has this value.",
      helpValue: "<text>",
      exclusive: ["if-rev"],
    }),
    "ignore-value": Flags.boolean({
      description: "Keep the current value and change only the lease. The key must exist.",
    }),
    "ignore-lease": Flags.boolean({
      description: "Keep the current lease and change only the value. The key must exist.",
    }),
    message: noteFlag,
  };

  protected override sharesClient = true;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Put);
    const out = this.outputFor(flags);
    if (args.key.length === 0) throw new UsageError("the key is empty", "specify a key of at least one byte");
    const value = await readValue(args.value, flags, this.argv);
    const ttl = flags.ttl === undefined ? undefined : toTtl(flags.ttl);
    const leaseFlag = flags.lease === undefined ? undefined : parseLeaseId(flags.lease);
    const connected = await this.connectToWrite(flags);
    const { client } = connected;
    const granted = ttl === undefined ? undefined : (await client.leases.grant(ttl)).id;
    const lease = granted ?? leaseFlag ?? 0n;
    const options = {
      lease,
      previous: flags.prev,
      ignoreValue: flags["ignore-value"],
      keepLease: flags["ignore-lease"],
    };
    let result: PutResult;
    try {
      const condition = conditionOf(connected, args.key, flags);
      result =
        condition === undefined
          ? await client.kv.put(args.key, value, options)
          : await this.#putIf(connected, args.key, value, options, condition);
    } catch (error) {
      // Revoke the lease that --ttl created; if that fails, it expires anyway. Keep it if the write may have
      // been applied, because revoking it would delete the key, whose previous value is already gone.
      const isOutcomeUnknown = (error as MetaStoreError).outcome === "unknown";
      if (granted !== undefined && !isOutcomeUnknown)
        await client.leases.revoke(granted).catch(() => undefined);
      throw withSize(error as MetaStoreError, value);
    }
    await print(out, args.key, lease, result, flags.prev);
    reportWrites(this, out, writesAt(connected.options.operation, result.header.revision, 1));
  }

  async #putIf(
    { client, library }: Connected,
    key: Buffer,
    value: Buffer | string,
    options: { readonly lease: bigint; readonly previous: boolean },
    condition: Compare,
  ): Promise<PutResult> {
    const { op } = library;
    const { header, succeeded, responses } = await client.txn({
      if: [condition],
      then: [op.put(key, value, options)],
      else: [op.get(key)],
    });
    const response = responses[0];
    if (succeeded && response?.type === "put") return { header, previous: response.previous };
    const current = response?.type === "get" ? response.kvs[0] : undefined;
    throw new CommandError(
      "CONDITION_FAILED",
      exitCode.conditionFailed,
      current === undefined
        ? `nothing was stored: key ${quotedKey(key)} does not exist`
        : `nothing was stored: key ${quotedKey(key)} exists and was last modified at revision ${current.revision}`,
      commandText("get", key),
    );
  }
}

/** Adds the value's size to a "request too large" error, because the server does not report it. */
function withSize(error: MetaStoreError, value: Buffer | string): Error {
  if (!("etcdCode" in error) || !isTooLarge(error)) return error;
  const message = `the request is too large: the value has ${Buffer.byteLength(value)} bytes`;
  return new CommandError(error.code, exitCode.runtime, message, tooLargeHint);
}

async function readValue(
  text: string | undefined,
  {
    file,
    "ignore-value": ignoreValue,
  }: { readonly file?: string | undefined; readonly "ignore-value": boolean },
  argv: readonly string[],
): Promise<Buffer | string> {
  const given = [text !== undefined, file !== undefined, ignoreValue].filter(Boolean).length;
  if (given > 1)
    throw new UsageError(
      "more than one source was given for the value to store",
      "use only one of VALUE, --file and --ignore-value",
    );
  if (given === 0)
    throw new UsageError(
      "missing VALUE",
      "pass the value as an argument, use - to read it from stdin, or use --file",
    );
  if (ignoreValue) return "";
  if (file !== undefined) return readInput(file);
  if (text !== "-") return text!;
  const literal = argv.includes("--") ? argv.slice(argv.indexOf("--") + 1) : [];
  if (literal.length === 0) return readInput("-");
  // In "put -- KEY - < FILE", the two dashes may be meant only for the key.
  const stdin = fstatSync(0);
  if (literal.length === 1 || !(stdin.isFile() || stdin.isFIFO())) return text;
  throw new UsageError(
    'the value "-" after -- is ambiguous, because stdin is redirected',
    'to store stdin, put "--file -" before --; to store a dash, redirect stdin from /dev/null',
  );
}

function toTtl(text: string): number {
  const ttlMs = parseDuration(text);
  if (ttlMs < 1_000 || ttlMs % 1_000 !== 0) {
    throw new UsageError(`invalid --ttl ${text}`, "use a whole number of seconds, at least 1s");
  }
  return ttlMs / 1_000;
}

function conditionOf(
  { library }: Connected,
  key: Buffer,
  flags: {
    readonly "if-absent": boolean;
    readonly "if-rev"?: number | undefined;
    readonly "if-value"?: string | undefined;
  },
): Compare | undefined {
  const { compare } = library;
  if (flags["if-absent"]) return compare.createRevision(key).equals(0);
  if (flags["if-rev"] !== undefined) return compare.revision(key).equals(flags["if-rev"]);
  return flags["if-value"] === undefined ? undefined : compare.value(key).equals(flags["if-value"]);
}

async function print(
  out: Output,
  key: Buffer,
  lease: bigint,
  result: PutResult,
  isPreviousWanted: boolean,
): Promise<void> {
  const { previous, header } = result;
  if (out.isJson) {
    await out.json({
      revision: header.revision,
      ...toJsonField("key", key),
      lease: hexId(lease),
      ...(isPreviousWanted
        ? { prev: previous === undefined ? null : toPutRecord(previous, { revealsSecrets: true }) }
        : {}),
    });
    return;
  }
  await out.line("OK");
  if (previous !== undefined) await out.line(`${keyText(previous.key)}\t${toLine(previous.value)}`);
  out.remark(`rev ${header.revision}${lease === 0n ? "" : ` · lease ${hexId(lease)}`}`);
}
