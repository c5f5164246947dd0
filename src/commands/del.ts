/** Implements `metastore del`, which deletes keys or a range of keys. */

import { Flags } from "@oclif/core";
import {
  CommandError,
  type Connected,
  ConnectedCommand,
  countText,
  ExplainedError,
  exitCode,
  keyArgument,
  keyFlag,
  keyText,
  looksLikePrefix,
  noteFlag,
  noticePrefix,
  quotedKey,
  targetFlags,
  toLine,
  toPutRecord,
  toTarget,
  wholeNumberFlag,
} from "../cli/framework/index.ts";
import { startOperation } from "../cli/framework/operation.ts";
import { reportWrites, undoIdOf, type Writes, writesAt } from "../cli/framework/output/undo-hint.ts";
import { canPrompt, optionalYesFlag } from "../cli/framework/terminal/confirm.ts";
import { confirmRangeDeletion } from "../cli/framework/terminal/confirm-deletion.ts";
import type { DeleteResult, KeyTarget, KeyValue, MetaStoreError } from "../client/index.ts";
import { toBytes } from "../lib/bytes.ts";
import { UsageError } from "../lib/errors.ts";
import { limits } from "../lib/limits.ts";
import { commandText } from "../lib/text/command-text.ts";
import { maskSecret } from "../lib/text/kubernetes-secret.ts";
import { withRevision } from "../plan/index.ts";

/** `writes` is absent after a dry run. */
type Deletion = DeleteResult & { readonly writes?: Writes | undefined };

const zeroByte = Buffer.of(0);

export default class Del extends ConnectedCommand {
  static override summary = "Delete keys.";
  static override description =
    `Each argument is a separate key, unless --range is set. The keys are deleted in one transaction per ${limits.txnOpsMax} keys. To delete a range, use --prefix, --from-key, --range or --range-end. On a terminal, deleting a range of several keys asks first. After deleting several keys, the command prints how to undo that.

Prints the number of keys deleted. A missing key is not an error unless --must-exist is set. An empty key with --prefix or --from-key deletes all keys, and requires --yes in a script.

With --if-rev or --if-value, one key is deleted only if the condition holds. Otherwise the exit code is 6.`;
  static override hiddenAliases = ["delete", "rm"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/color",
    "<%= config.bin %> <%= command.id %> key1 key2 key3",
    "<%= config.bin %> <%= command.id %> config/ --prefix --dry-run",
    "<%= config.bin %> <%= command.id %> a c --range --prev",
    "<%= config.bin %> <%= command.id %> jobs/42/owner --if-value worker-1",
  ];
  static override args = {
    keys: keyArgument({
      required: true,
      multiple: true,
      description: "Keys to delete, as ls prints them. Put -- before a key that starts with a dash.",
    }),
  };
  static override flags = {
    ...targetFlags,
    range: Flags.boolean({
      description: "Delete the keys from the first argument up to, but not including, the second.",
      exclusive: ["prefix", "from-key", "range-end"],
    }),
    "range-end": keyFlag({
      description: "Delete the keys from KEY up to, but not including, this key.",
      exclusive: ["prefix", "from-key"],
    }),
    prev: Flags.boolean({ description: "Print the deleted keys and values.", aliases: ["prev-kv"] }),
    "if-rev": wholeNumberFlag("Delete the key only if it was last modified at this revision.", "<revision>"),
    "if-value": Flags.string({
      description: "Delete the key only if it currently has this value.",
      helpValue: "<text>",
      exclusive: ["if-rev"],
    }),
    "must-exist": Flags.boolean({
      description:
        "Exit with code 3 if a key does not exist or the range is empty. Existing keys are still deleted.",
    }),
    "dry-run": Flags.boolean({
      description:
        "Print the keys that would be deleted, without deleting them. --prev adds their values, except Kubernetes Secrets.",
    }),
    yes: optionalYesFlag,
    message: noteFlag,
  };

  protected override sharesClient = true;

  protected override async execute(): Promise<void> {
    const parsed = await this.parse(Del);
    const { args, flags } = parsed;
    const out = this.outputFor(flags);
    const given = args.keys as unknown as Buffer[];
    if (flags.range && given.length !== 2)
      throw new UsageError(`--range requires two keys, but got ${given.length}`, "del FIRST END --range");
    const rangeEnd = flags.range ? given.pop() : flags["range-end"];
    const keys = [...new Map(given.map((key) => [key.toString("latin1"), key])).values()];
    const isRange = flags.prefix || flags["from-key"] || rangeEnd !== undefined;
    if (isRange && keys.length > 1) {
      throw new UsageError(
        `deleting a range requires exactly one KEY, but ${keys.length} were given`,
        "specify only one key, or omit --prefix, --from-key and --range-end",
      );
    }
    // The range end "\0" is etcd's notation for --from-key, but looks like an empty range.
    if (rangeEnd?.equals(zeroByte) && !flags.yes && !flags["dry-run"])
      throw new UsageError(
        "the range end \\x00 would delete every key from KEY on",
        "if that is intended, use --from-key",
      );
    const isEmpty = keys[0]!.length === 0;
    const isEveryKey = flags["from-key"] ? isEmpty || keys[0]!.equals(zeroByte) : flags.prefix && isEmpty;
    if (isEveryKey && !flags.yes && !flags["dry-run"] && !canPrompt()) {
      throw new UsageError(
        `${isEmpty ? "an empty KEY with --prefix or" : "a zero byte with"} --from-key would delete every key in the store`,
        "add --yes to confirm",
      );
    }
    const isConditional = flags["if-rev"] !== undefined || flags["if-value"] !== undefined;
    if (isConditional && (isRange || keys.length > 1)) {
      throw new UsageError("--if-rev and --if-value apply to exactly one key", "for several keys, use txn");
    }
    const connected = await this.connectToWrite(flags);
    const targets = keys.map((key) => toTarget(connected.library, key, rangeEnd, flags));
    if (isRange && !flags["dry-run"]) await confirmRangeDeletion(connected, targets, flags.yes);
    const isReporting = flags.prev || flags["dry-run"];
    let result: Deletion;
    if (isConditional) result = await removeIf(connected, keys[0]!, flags);
    else if (flags["dry-run"]) result = await preview(connected, targets, !flags.prev);
    else {
      const isOperation = isRange || keys.length > 1;
      const operation =
        connected.options.operation ?? (isOperation ? await startOperation(connected.client) : undefined);
      result = await remove(connected, targets, { previous: flags.prev, operation }, (writes) =>
        reportWrites(this, out, writes),
      );
    }
    if (out.isJson) {
      await out.json({
        revision: result.header.revision,
        deleted: result.deleted,
        ...(result.writes && result.deleted > 1 ? { undoId: undoIdOf(result.writes) } : {}),
        ...(flags["dry-run"] ? { dryRun: true } : {}),
        ...(isReporting
          ? {
              prevKvs: result.previous.map((kv) =>
                toPutRecord(kv, { isKeysOnly: !flags.prev, revealsSecrets: !flags["dry-run"] }),
              ),
            }
          : {}),
      });
    } else {
      await out.line(String(result.deleted));
      for (const { key, message } of isReporting ? result.previous : []) {
        const value = flags["dry-run"] ? maskSecret(message.value) : message.value;
        await out.line(flags.prev ? `${keyText(key)}\t${toLine(toBytes(value))}` : keyText(key));
      }
      const effect = flags["dry-run"] ? "would be deleted" : "deleted";
      out.remark(`${effect} · rev ${result.header.revision}`);
    }
    reportWrites(this, out, result.writes);
    const missing = (isRange ? 1 : keys.length) - result.deleted;
    const key = keys.length === 1 ? keys[0] : keys.find(looksLikePrefix);
    if (!isRange && missing > 0 && key) await noticePrefix(connected, out, { name: "del", key, parsed });
    if (flags["must-exist"] && missing > 0) throw notFound(keys, isRange, missing);
  }
}

function notFound(keys: readonly Buffer[], isRange: boolean, missing: number): CommandError {
  const key = quotedKey(keys[0]!);
  let message = `key ${key} does not exist`;
  if (isRange) message = `no keys in the range starting at ${key}`;
  else if (keys.length > 1) message = `${missing} of ${keys.length} keys did not exist`;
  return new CommandError("NOT_FOUND", exitCode.notFound, message);
}

/** Deletes one key if the condition in the flags holds. A dry run checks the condition and reads the key. */
async function removeIf(
  { client, options, library: { compare, op } }: Connected,
  key: Buffer,
  flags: {
    readonly "if-rev"?: number | undefined;
    readonly "if-value"?: string | undefined;
    readonly "dry-run": boolean;
    readonly prev: boolean;
  },
): Promise<Deletion> {
  const value = flags["if-value"];
  const { header, succeeded, responses } = await client.txn({
    if: [
      value === undefined ? compare.revision(key).equals(flags["if-rev"]!) : compare.value(key).equals(value),
    ],
    then: [flags["dry-run"] ? op.get(key) : op.delete(key, { previous: flags.prev })],
    else: [op.get(key, { keysOnly: true })],
  });
  const [response] = responses;
  if (response?.type === "delete")
    return { ...response, header, writes: writesAt(options.operation, header.revision, response.deleted) };
  const found = response?.type === "get" ? response.kvs : [];
  if (succeeded) return { header, deleted: found.length, previous: found };
  let state = `was last modified at revision ${found[0]?.revision}`;
  if (found.length === 0) state = "does not exist";
  else if (value !== undefined) state = "has a different value";
  const message = `nothing was deleted: key ${quotedKey(key)} ${state}`;
  throw new CommandError("CONDITION_FAILED", exitCode.conditionFailed, message, commandText("get", key));
}

/** @param onFailure - Receives what may have been deleted, before the error is thrown. */
async function remove(
  { client, library }: Connected,
  targets: readonly KeyTarget[],
  { previous, operation }: { readonly previous: boolean; readonly operation: string | undefined },
  onFailure: (writes: Writes) => void,
): Promise<Deletion> {
  let writes: Writes = { operation, revisions: [], keyCount: 0 };
  const fail = (error: MetaStoreError): never => {
    onFailure({ ...writes, isOpen: error.outcome === "unknown" });
    throw writes.keyCount === 0 ? error : partialDeleteError(error, writes.keyCount);
  };
  if (targets.length === 1) {
    const result = await client.kv.delete(targets[0]!, { previous, operation }).catch(fail);
    return { ...result, writes: writesAt(operation, result.header.revision, result.deleted) };
  }
  const pairs: KeyValue[] = [];
  let header: DeleteResult["header"] | undefined;
  for (let start = 0; start < targets.length; start += limits.txnOpsMax) {
    const batch = targets.slice(start, start + limits.txnOpsMax);
    const deletions = batch.map((target) => library.op.delete(target, { previous }));
    const result = await client.txn({ then: deletions }, { operation }).catch(fail);
    header = result.header;
    for (const response of result.responses) {
      if (response.type !== "delete" || response.deleted === 0) continue;
      const revisions = withRevision(writes.revisions, header.revision);
      writes = { operation, revisions, keyCount: writes.keyCount + response.deleted };
      pairs.push(...response.previous);
    }
  }
  return { header: header!, deleted: writes.keyCount, previous: pairs, writes };
}

/**
 * Returns the error for a delete that needed several transactions and failed partway. It reports how many
 * keys the earlier transactions had deleted.
 */
function partialDeleteError(error: MetaStoreError, deleted: number): ExplainedError {
  const more = error.outcome === "unknown" ? ", possibly more" : "";
  return new ExplainedError(error, {
    outcome: "unknown",
    retryable: false,
    why: `deleted before the failure: ${countText(deleted, "key")}${more}`,
  });
}

async function preview(
  { client }: Connected,
  targets: readonly KeyTarget[],
  keysOnly: boolean,
): Promise<DeleteResult> {
  const ranges = [];
  for (const target of targets) ranges.push(await client.kv.range(target, { keysOnly }));
  const pairs = ranges.flatMap((range) => range.kvs);
  return { header: ranges.at(-1)!.header, deleted: pairs.length, previous: pairs };
}
