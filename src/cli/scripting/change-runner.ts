/** Runs the command of `watch KEY -- COMMAND` for changes, one run at a time. */

import { isUtf8 } from "node:buffer";
import { setTimeout as sleep } from "node:timers/promises";
import type { WatchEvent } from "../../client/index.ts";
import { CommandError, ExitWith } from "../framework/errors/exit-codes.ts";
import { variableBytesMax } from "../framework/key-variables.ts";
import { exitWithSignal } from "../framework/main.ts";
import type { Output } from "../framework/output/output.ts";
import { outputWritten } from "../framework/streams/standard-streams.ts";
import { Debounce } from "./debounce.ts";
import { type CommandExit, describeExit, forwardedSignals, graceMsMax, Job } from "./job.ts";
import type { CommandLine } from "./split-command.ts";

/** SIGTERM is left out, because `stop` sends it. */
const passedSignals = forwardedSignals.filter((signal) => signal !== "SIGTERM");

/** Returns the longest time that a change waits for the end of its burst, in milliseconds. */
const longestWaitMs = (debounceMs: number): number => Math.max(5 * debounceMs, 1_000);

/** Runs a command for each change or, with a debounce time, for the last change of each burst. */
export class ChangeRunner {
  readonly #command: CommandLine;
  readonly #environment: NodeJS.ProcessEnv;
  readonly #debounce: Debounce | undefined;
  readonly #out: Output;
  /** Rejected if `watch --debounce` cannot start the user's command. */
  readonly #failure = Promise.withResolvers<never>();
  /**
   * The latest change of a watched key for which `watch --debounce` has not yet started the user's command.
   */
  #pending: Change | undefined;
  #runs: Promise<void> | undefined;
  #job: Job | undefined;
  #failedExitCode: number | undefined;
  #isStopped = false;
  /** Settles when the latest run of the user's command has exited. */
  #exit: Promise<CommandExit> | undefined;
  /** True once the user's command has received a signal that also stops the watch. */
  #isInterrupted = false;

  constructor(
    command: CommandLine,
    environment: NodeJS.ProcessEnv,
    debounceMs: number | undefined,
    out: Output,
  ) {
    this.#environment = environment;
    this.#command = command;
    if (debounceMs !== undefined)
      this.#debounce = new Debounce(debounceMs, longestWaitMs(debounceMs), () => this.#flush());
    this.#out = out;
    for (const signal of passedSignals) process.on(signal, this.#forward);
  }

  /**
   * Runs the user's command for a change of a watched key. With `--debounce`, it only schedules the command.
   * Otherwise it resolves after the command has exited, so a slow command slows the watch down.
   */
  async add(change: Change): Promise<void> {
    if (this.#debounce === undefined) return this.#run(change);
    this.#pending = change;
    this.#debounce.recordChange();
  }

  /** With `--debounce`, schedules a run for a range that `--initial` has found empty. */
  async addEmptyRange(revision: number): Promise<void> {
    if (this.#debounce !== undefined) await this.add({ type: "sync", revision });
  }

  /**
   * Waits until the watch has ended and the user's command has run for the changes that are still pending.
   * @throws ExitWith with the exit code of the command's last failure, if it has ever failed.
   * @throws CommandError if the command cannot be started. An error of `watching` is rethrown.
   */
  async finishAfter(watching: Promise<void>): Promise<void> {
    const drained = watching.finally(() => {
      this.#debounce?.reset();
      this.#flush();
      return this.#runs;
    });
    await Promise.race([this.#failure.promise, drained]);
    if (this.#failedExitCode !== undefined) throw new ExitWith(this.#failedExitCode);
  }

  /**
   * Terminates the command that `watch KEY -- COMMAND` is running, and prevents it from being started again.
   */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#debounce?.reset();
    for (const signal of passedSignals) process.off(signal, this.#forward);
    const job = this.#job;
    // SIGTERM on top of Ctrl-C would make many programs skip their cleanup.
    if (this.#isInterrupted)
      await Promise.race([Promise.allSettled([this.#exit]), sleep(graceMsMax, undefined, { ref: false })]);
    await job?.terminate();
  }

  readonly #forward = (signal: NodeJS.Signals): void => {
    this.#job?.forward(signal);
    if (signal === "SIGINT" || signal === "SIGHUP") this.#isInterrupted = true;
    if (signal === "SIGQUIT") exitWithSignal(signal);
  };

  #flush(): void {
    if (this.#pending !== undefined) this.#runs ??= this.#runPending().catch(this.#failure.reject);
  }

  async #runPending(): Promise<void> {
    while (this.#pending !== undefined && !this.#debounce?.isWaiting) {
      const change = this.#pending;
      this.#pending = undefined;
      this.#debounce?.reset();
      await this.#run(change);
    }
    this.#runs = undefined;
  }

  async #run(change: Change): Promise<void> {
    // The command writes to the same stderr, so a notice about its last run has to be out first.
    await outputWritten();
    if (this.#isStopped) return;
    const exit = await this.#start(change, true).catch((error) => {
      // The limit for all variables together depends on the system.
      if (error instanceof CommandError && error.code === "COMMAND_TOO_LARGE")
        return this.#start(change, false);
      throw error;
    });
    this.#job = undefined;
    if (exit.code === 0 || this.#isStopped) return;
    this.#failedExitCode = exit.code;
    this.#out.notice(`${this.#command[0]} ${describeExit(exit)} for revision ${change.revision}`);
  }

  #start(change: Change, hasData: boolean): Promise<CommandExit> {
    this.#job = new Job();
    const env = { ...this.#environment, ...changeVariables(change, hasData) };
    this.#exit = this.#job.run(this.#command, env, change.kv?.value ?? Buffer.alloc(0));
    return this.#exit;
  }
}

/** A change of one key, or the start of a watch on a range without keys. */
type Change =
  | Pick<WatchEvent, "type" | "kv" | "revision">
  | { readonly type: "sync"; readonly kv?: undefined; readonly revision: number };

/**
 * Returns the environment variables that describe a change of a key to the command of `watch KEY -- COMMAND`.
 * If a variable cannot hold its data, it is set to undefined, which also hides an inherited variable of the
 * same name.
 * @param hasData - If false, the variables with the key and the value are undefined.
 */
function changeVariables({ type, kv, revision }: Change, hasData = true): NodeJS.ProcessEnv {
  const variables: NodeJS.ProcessEnv = {
    METASTORE_WATCH_EVENT_TYPE: type.toUpperCase(),
    METASTORE_WATCH_REVISION: String(revision),
    ETCD_WATCH_EVENT_TYPE: `"${type.toUpperCase()}"`,
    ETCD_WATCH_REVISION: String(revision),
  };
  const set = (name: string, text: string | undefined): void => {
    const fits = text !== undefined && Buffer.byteLength(`${name}=${text}`) < variableBytesMax;
    variables[name] = fits ? text : undefined;
  };
  for (const [name, bytes] of Object.entries({ KEY: kv?.key, VALUE: kv?.value })) {
    const isCandidate = hasData && bytes !== undefined && bytes.length < variableBytesMax;
    const isText = isCandidate && isUtf8(bytes) && !bytes.includes(0);
    set(`METASTORE_WATCH_${name}`, isText ? bytes.toString("utf8") : undefined);
    set(`ETCD_WATCH_${name}`, isCandidate ? goQuote(bytes) : undefined);
  }
  return variables;
}

const namedEscapes = new Map([...'\x07\b\f\n\r\t\v"\\'].map((each, index) => [each, 'abfnrtv"\\'[index]]));
const printable = /[\p{L}\p{M}\p{N}\p{P}\p{S} ]/u;

/** Formats bytes as a Go string literal, as etcdctl does with the `%q` verb. */
function goQuote(bytes: Buffer): string {
  let text = "";
  for (let at = 0; at < bytes.length;) {
    const first = bytes[at]!;
    const sequence = bytes.subarray(at, at + (first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4));
    const isValid = isUtf8(sequence);
    text += isValid ? quoteCharacter(sequence.toString("utf8")) : `\\x${hex(first, 2)}`;
    at += isValid ? sequence.length : 1;
  }
  return `"${text}"`;
}

function quoteCharacter(character: string): string {
  if (namedEscapes.has(character)) return `\\${namedEscapes.get(character)}`;
  if (printable.test(character)) return character;
  const code = character.codePointAt(0)!;
  if (code < 0x80) return `\\x${hex(code, 2)}`;
  return code < 0x10000 ? `\\u${hex(code, 4)}` : `\\U${hex(code, 8)}`;
}

const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, "0");
