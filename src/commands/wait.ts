/** Implements `metastore wait`, which waits until a key exists, has a value or is absent. */

import { Flags } from "@oclif/core";
import type { Connected } from "../cli/framework/connected.ts";
import { CommandError, exitCode } from "../cli/framework/errors/exit-codes.ts";
import {
  ConnectedCommand,
  keyArg,
  noticePrefix,
  parseDuration,
  quorumHint,
  quotedKey,
  toPutRecord,
} from "../cli/framework/index.ts";
import type { Output } from "../cli/framework/output/output.ts";
import type { KeyValue, MetaStoreError } from "../client/index.ts";
import { TIMER_MS_MAX } from "../lib/clock.ts";
import { UsageError } from "../lib/errors.ts";
import { formatDuration } from "../lib/settings.ts";

export default class Wait extends ConnectedCommand {
  static override summary = "Wait until a key exists, has a value or is absent.";
  static override description =
    `Exits with code 0 as soon as the condition holds, which may be immediately, and with code 4 if --timeout passes first. Keeps trying while the cluster is unreachable.

Prints nothing by default. With -o json, prints the revision at which the condition held, and the key if it exists.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> ready --value yes --timeout 30s && echo go",
    "<%= config.bin %> <%= command.id %> maintenance --absent",
    "<%= config.bin %> <%= command.id %> services/db -o json",
  ];
  static override args = { key: keyArg };
  static override flags = {
    value: Flags.string({
      description: "Wait until the key has exactly this value.",
      helpValue: "<value>",
      exclusive: ["absent"],
    }),
    absent: Flags.boolean({ description: "Wait until the key does not exist." }),
    timeout: Flags.string({
      description: "Maximum time to wait, such as 30s or 5m. Default: no limit.",
      helpValue: "<duration>",
      aliases: ["command-timeout"],
    }),
  };

  protected override async execute(): Promise<void> {
    const parsed = await this.parse(Wait);
    const { args, flags } = parsed;
    const out = this.outputFor(flags);
    if (args.key.length === 0) throw new UsageError("the key is empty", "specify the key to wait for");
    const timeoutMs = flags.timeout === undefined ? undefined : parseDuration(flags.timeout);
    if (timeoutMs === 0)
      throw new UsageError("--timeout must be greater than zero", "omit --timeout to wait without a limit");
    // Requests keep their usual timeout, so that an unresponsive member does not use up the whole wait.
    const connected = await this.connect({ ...flags, timeout: undefined });
    const condition = { key: args.key, value: flags.value, isAbsent: flags.absent };
    const { kv, revision } = await waitForKey(connected, condition, timeoutMs, out, (signal) =>
      noticePrefix(connected, out, { name: "wait", key: args.key, parsed }, signal),
    );
    if (out.isJson)
      await out.json({ revision, kvs: kv === undefined ? [] : [toPutRecord(kv, { revealsSecrets: true })] });
  }
}

/**
 * What `metastore wait` waits for. If neither `value` nor `isAbsent` is set, it waits for the key to exist.
 */
interface KeyCondition {
  readonly key: Buffer;
  readonly value: string | undefined;
  readonly isAbsent: boolean;
}

/** The state of a key at a revision at which it met the condition of `metastore wait`. */
interface KeyState {
  readonly kv: KeyValue | undefined;
  readonly revision: number;
}

/**
 * Resolves as soon as the condition holds, and keeps trying while the cluster is unreachable.
 * @param onMissing - Called if the key does not exist at first.
 * @throws CommandError with the code TIMEOUT if `timeoutMs` passes. If the key could never be read, the
 *   connection error or a CommandError with the code UNAVAILABLE is thrown instead.
 * @throws MetaStoreError if the cluster rejects the request, for example because of missing permissions.
 */
async function waitForKey(
  { client }: Connected,
  condition: KeyCondition,
  timeoutMs: number | undefined,
  out: Output,
  onMissing: (signal: AbortSignal) => Promise<void>,
): Promise<KeyState> {
  const { key, value, isAbsent } = condition;
  const expected = value === undefined ? undefined : Buffer.from(value);
  const ended = new AbortController();
  const { signal } = ended;
  const timer = timeoutMs && setTimeout(() => ended.abort(), Math.min(timeoutMs, TIMER_MS_MAX));
  let kv: KeyValue | undefined;
  let isKnown = false;
  let failure: MetaStoreError | undefined;
  const onRetry = (error: MetaStoreError): void => {
    if (isKnown) return;
    if (failure === undefined && !out.isJson)
      out.notice(`the cluster is unavailable (${error.message}); still trying`);
    failure = error;
  };
  try {
    for await (const event of client.follow(key, { signal, onRetry })) {
      if (event.type !== "synced") kv = event.type === "put" ? event.kv : undefined;
      if (!isKnown && kv === undefined) await onMissing(signal);
      const holds = kv === undefined ? isAbsent : !isAbsent && (expected?.equals(kv.value) ?? true);
      if (holds) return { kv, revision: event.revision };
      if (!isKnown) out.remark(`waiting for ${describe(condition)}; press Ctrl-C to stop`);
      isKnown = true;
    }
  } finally {
    clearTimeout(timer);
    ended.abort();
  }
  if (!isKnown && failure !== undefined) throw failure;
  const message = `timed out after ${formatDuration(timeoutMs ?? 0)} while waiting for ${describe(condition)}`;
  if (isKnown) throw new CommandError("TIMEOUT", exitCode.unavailable, message);
  throw new CommandError(
    "UNAVAILABLE",
    exitCode.unavailable,
    `${message}; the cluster did not respond`,
    quorumHint(),
  );
}

function describe({ key, value, isAbsent }: KeyCondition): string {
  const state = value === undefined ? "exist" : `have the value ${JSON.stringify(value)}`;
  return `the key ${quotedKey(key)} to ${isAbsent ? "be absent" : state}`;
}
