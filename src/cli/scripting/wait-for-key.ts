/** Waits until a key exists, has a value or is absent, for `metastore wait`. */

import type { KeyValue, MetaStoreError } from "../../client/index.ts";
import { TIMER_MS_MAX } from "../../lib/clock.ts";
import { formatDuration } from "../../lib/settings.ts";
import type { Connected } from "../base-command.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import type { Output } from "../output/output.ts";

/**
 * What `metastore wait` waits for. If neither `value` nor `isAbsent` is set, it waits for the key to exist.
 */
export interface KeyCondition {
  readonly key: string;
  readonly value: string | undefined;
  readonly isAbsent: boolean;
}

/** The state of a key at a revision at which it met the condition of `metastore wait`. */
export interface KeyState {
  readonly kv: KeyValue | undefined;
  readonly revision: number;
}

/**
 * Resolves as soon as the condition holds, and keeps trying while the cluster is unreachable.
 * @throws CommandError with the code TIMEOUT if `timeoutMs` passes. If the key could never be read, the
 *   connection error or a CommandError with the code UNAVAILABLE is thrown instead.
 * @throws MetaStoreError if the cluster rejects the request, for example because of missing permissions.
 */
export async function waitForKey(
  { client }: Connected,
  condition: KeyCondition,
  timeoutMs: number | undefined,
  out: Output,
): Promise<KeyState> {
  const { key, value, isAbsent } = condition;
  const expected = value === undefined ? undefined : Buffer.from(value);
  const ended = new AbortController();
  const { signal } = ended;
  const timer = timeoutMs && setTimeout(() => ended.abort(), Math.min(timeoutMs, TIMER_MS_MAX));
  let kv: KeyValue | undefined;
  let isKnown = false;
  let failure: MetaStoreError | undefined;
  // `follow` retries silently, so a separate read reports a wrong address or a stopped cluster.
  client.kv.range(key, { keysOnly: true, signal }).catch((error: MetaStoreError) => {
    if (signal.aborted || isKnown || !["UNAVAILABLE", "DEADLINE_EXCEEDED"].includes(error.code)) return;
    failure = error;
    if (!out.isJson) out.notice(`the cluster is unavailable (${error.message}); still trying`);
  });
  try {
    for await (const event of client.follow(key, { signal })) {
      if (event.type !== "synced") kv = event.type === "put" ? event.kv : undefined;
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
  const hint = "metastore cluster health";
  throw new CommandError(
    "UNAVAILABLE",
    exitCode.unavailable,
    `${message}; the cluster did not respond`,
    hint,
  );
}

function describe({ key, value, isAbsent }: KeyCondition): string {
  const state = value === undefined ? "exist" : `have the value ${JSON.stringify(value)}`;
  return `the key ${JSON.stringify(key)} to ${isAbsent ? "be absent" : state}`;
}
