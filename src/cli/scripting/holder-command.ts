/** The base class, flags and help text that `lock` and `elect` share. */

import { isUtf8 } from "node:buffer";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Flags } from "@oclif/core";
import type { Lock, LockOptions, MetaStoreClient } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { formatDuration, parseDuration } from "../../lib/settings.ts";
import { ConnectedCommand } from "../framework/base-command.ts";
import { childEnvironment } from "../framework/contexts/forwarding.ts";
import { CommandError, ExitWith, exitCode, exitSignals } from "../framework/errors/exit-codes.ts";
import { type ConnectionFlagValues, noteFlag, type OutputFlagValues } from "../framework/flags.ts";
import type { Output } from "../framework/output/output.ts";
import { recordStop } from "../framework/signals.ts";
import { writeTerminalInBackground } from "../framework/streams/standard-streams.ts";
import { lockLostError, runLocked, ttlLeftAt } from "./run-locked.ts";
import type { CommandLine } from "./split-command.ts";
import { exitLike } from "./stand-in.ts";
import { Watchdog } from "./watchdog.ts";

export const holderFlags = {
  ttl: Flags.string({
    description:
      "Time after which the next contender takes over if this process dies, in whole seconds. Default: 10s.",
    helpValue: "<duration>",
  }),
  wait: Flags.string({
    description: "Exit with code 6 after waiting this long. With 0, try once. Default: no limit.",
    helpValue: "<duration>",
  }),
  message: noteFlag,
};

export const holderHelp = `COMMAND is run directly, not by a shell. It receives the fencing token in METASTORE_FENCE and ETCD_LOCK_REV, and the holder's key in ETCD_LOCK_KEY. Signals are passed on to it, and its exit code becomes the exit code of this command.

Before the next contender can take over, all processes of COMMAND receive SIGTERM and then SIGKILL. This also happens to background processes that it leaves behind, and if this process is killed, stopped or cut off from the cluster. Daemons that start their own session and processes of other users are not terminated.

Exits with code 6 if --wait passes, 11 if the lease or the key is lost, 126 if COMMAND cannot be started and 127 if it is not found. --timeout limits each request, not the wait.`;

/** How `lock` or `elect` acquires its lock or leadership, and what it runs or prints while holding it. */
export interface Holding {
  readonly name: string;
  /** The name of the lock or leadership as it appears in messages, such as `the lock "deploy"`. */
  readonly title: string;
  readonly command: CommandLine | undefined;
  acquire(client: MetaStoreClient, options: LockOptions): Promise<Lock>;
  /** Prints the acquired lock. Called only if the user gave `lock` or `elect` no command to run. */
  print(out: Output, lock: Lock): Promise<void>;
}

type HolderFlagValues = ConnectionFlagValues &
  OutputFlagValues & { readonly ttl?: string | undefined; readonly wait?: string | undefined };

/** Time after which `lock` and `elect` say on a terminal that they are still waiting, in milliseconds. */
const waitingNoteMs = 500;

/** Base class of the commands that hold a lock until a command exits or a signal arrives. */
export abstract class HolderCommand extends ConnectedCommand {
  readonly #removeListeners: (() => void)[] = [];
  #watchdog: Watchdog | undefined;

  protected override async dispose(): Promise<void> {
    this.#watchdog?.kill();
    for (const remove of this.#removeListeners) remove();
    await super.dispose();
  }

  protected async hold(flags: HolderFlagValues, holding: Holding): Promise<void> {
    const out = this.outputFor(flags);
    const ttlMs = parseTtlMs(flags.ttl ?? "10s");
    const limit = flags.wait === undefined ? {} : { waitMs: parseDuration(flags.wait) };
    // The watchdog starts while the client library loads.
    const guarded = holding.command && { command: holding.command, watchdog: new Watchdog() };
    this.#watchdog = guarded?.watchdog;
    const { client } = await this.connect(flags);
    const environment = await childEnvironment(flags, process.env);
    // A contender waits through outages, so this call reports a cluster that is unreachable from the start.
    await client.ready();
    writeTerminalInBackground();
    const signal = this.#takeOverSignals();
    const options = { ttl: ttlMs / 1_000, marginMs: ttlMs * ttlLeftAt.sigterm, signal, ...limit };
    let lock: Lock | undefined;
    try {
      lock = await acquire(client, holding, options, out);
      await guarded?.watchdog.ready;
      signal.throwIfAborted();
      if (guarded === undefined) return await holdUntilSignal(lock, holding, signal, out);
      const exit = await runLocked({
        lock,
        ttlMs,
        out,
        environment,
        ...guarded,
      });
      exitLike(exit);
    } catch (error) {
      if (error instanceof CommandError && error.code === "STILL_RUNNING") lock = undefined;
      throw error;
    } finally {
      // It must not act on its last deadline while the release waits for the cluster.
      guarded?.watchdog.kill();
      if (lock !== undefined) await release(lock, holding.title, out);
    }
  }

  /** Makes SIGHUP, SIGINT and SIGTERM abort the returned AbortSignal instead of ending the CLI immediately. */
  #takeOverSignals(): AbortSignal {
    const controller = new AbortController();
    this.handlesSignals = true;
    for (const [name, code] of exitSignals) {
      const onSignal = (): void => {
        recordStop(name);
        controller.abort(new ExitWith(code));
      };
      process.on(name, onSignal);
      this.#removeListeners.push(() => process.off(name, onSignal));
    }
    return controller.signal;
  }
}

function parseTtlMs(text: string): number {
  const ttlMs = parseDuration(text);
  if (ttlMs >= 2_000 && ttlMs % 1_000 === 0 && Number.isSafeInteger(ttlMs)) return ttlMs;
  throw new UsageError(`invalid --ttl ${text}`, "use a whole number of seconds, at least 2s");
}

async function acquire(
  client: MetaStoreClient,
  holding: Holding,
  options: LockOptions,
  out: Output,
): Promise<Lock> {
  const withHolder = async (text: string): Promise<string> => {
    const { holderText } = await import("./holder-text.ts");
    const holder = await holderText(client, holding.name);
    return holder === undefined ? text : `${text}; it is ${holder}`;
  };
  let isWaiting = true;
  const timer = setTimeout(async () => {
    if (!out.isTerminal) return;
    const text = await withHolder(`waiting for ${holding.title}`);
    if (isWaiting) out.remark(text);
  }, waitingNoteMs);
  try {
    return await holding.acquire(client, options);
  } catch (error) {
    clearTimeout(timer);
    options.signal?.throwIfAborted();
    if ((error as Error).name !== "LockTimeoutError") throw error;
    const when = options.waitMs ? `was not acquired within ${formatDuration(options.waitMs)}` : "is taken";
    const hint = "try again later, or use a longer --wait";
    const message = await withHolder(`${holding.title} ${when}`);
    throw new CommandError("NOT_ACQUIRED", exitCode.conditionFailed, message, hint);
  } finally {
    isWaiting = false;
    clearTimeout(timer);
  }
}

async function holdUntilSignal(lock: Lock, holding: Holding, stop: AbortSignal, out: Output): Promise<never> {
  if (lock.signal.aborted) throw lockLostError(lock);
  const ended = Promise.race([once(lock.signal, "abort"), once(stop, "abort")]);
  await Promise.race([holding.print(out, lock), ended]);
  out.remark(`holding ${holding.title} with fencing token ${lock.token}; press Ctrl-C to release it`);
  await ended;
  throw lock.signal.aborted ? lockLostError(lock) : stop.reason;
}

/** Releases the lock. A failure is reported, but does not replace the exit code of the user's command. */
async function release(lock: Lock, title: string, out: Output): Promise<void> {
  // A lost lock is about to expire, so waiting long for an unreachable cluster would gain nothing.
  const limit = lock.signal.aborted ? [sleep(1_000)] : [];
  await Promise.race([lock.release(), ...limit]).catch((error: Error) =>
    out.notice(
      `the server did not confirm the release of ${title} (${error.message}); it is released at the latest when its lease expires`,
    ),
  );
}

/**
 * Returns the NAME argument of `lock` or `elect` as text.
 * @throws UsageError if the name is empty or not UTF-8.
 */
export function nameText(name: Buffer): string {
  if (name.length > 0 && isUtf8(name)) return name.toString();
  throw new UsageError(
    `the name is ${name.length === 0 ? "empty" : "not UTF-8"}`,
    "specify a name such as deploy",
  );
}
