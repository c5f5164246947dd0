/**
 * Base classes of all commands. `BaseCommand` handles output, signals and cleanup; `ConnectedCommand` adds
 * the connection flags and a client.
 */

import { setImmediate as nextLoopIteration } from "node:timers/promises";
import { Command, type Interfaces } from "@oclif/core";
import type { KeyRange, MetaStoreError } from "../../client/index.ts";
import type { Invocation } from "../../lib/text/command-text.ts";
import type { Connected } from "./connected.ts";
import { connectedInvocation } from "./contexts/forwarding.ts";
import { resolveCluster } from "./contexts/selection.ts";
import { givenValue, hideDashValues } from "./dash-values.ts";
import type { PackageConfig } from "./dispatch/package-config.ts";
import { throwIfGrantedLater } from "./errors/before-grant.ts";
import { toErrorReport } from "./errors/error-report.ts";
import { type ExitCode, ExitWith, exitCode, exitSignals, outputError } from "./errors/exit-codes.ts";
import { ExplainedError } from "./errors/explained-error.ts";
import {
  type CliConnectOptions,
  type ConnectionFlagValues,
  connectionFlags,
  connectOptionsOf,
  defaultFormat,
  ignoredText,
  type OutputFlagValues,
  outputFlags,
} from "./flags.ts";
import { securedLibrary } from "./further-clients.ts";
import { destroyIdleClients, keepClient, takeClient } from "./idle-clients.ts";
import { normalizeBooleanFlags, normalizePrefixFlag } from "./input/boolean-flags.ts";
import { escapeNotice, parseKeyInput } from "./input/keys.ts";
import { readInput } from "./input/stdin.ts";
import { watchForReaderGone } from "./output/broken-pipe.ts";
import { Output, wantsColor } from "./output/output.ts";
import { batchFlags, commandEnvironment } from "./running-batch.ts";
import { isReaderGone, outputWritten } from "./streams/standard-streams.ts";

/**
 * Base class of every command. It provides the output flags and runs `dispose()` after the command. Unless
 * `isService` is set, it also stops the command on SIGINT, SIGTERM or SIGHUP. Errors propagate to `main()`,
 * which prints them.
 */
export abstract class BaseCommand extends Command {
  static override baseFlags: typeof outputFlags = outputFlags;
  /**
   * True for a long-running command, such as a server, that handles its own shutdown. The base class then
   * does not stop the command on a signal or when stdout is closed.
   */
  static readonly isService: boolean = false;

  /** Only the members of `PackageConfig` exist. The rest of the type is what oclif's `Command` declares. */
  declare config: PackageConfig & Command["config"];

  /**
   * If true, the command exits with code 0 when a write to stdout fails because the reader has closed the
   * pipe. Set it for commands that only print. Other commands finish their work even if no process reads their
   * output.
   */
  protected exitsOnBrokenPipe = false;
  /** While true, SIGINT, SIGTERM and SIGHUP do not stop the command, because it handles them itself. */
  protected handlesSignals = false;
  /** The promise returned by `execute()`. It may still be pending after a signal has stopped the command. */
  protected work: Promise<void> | undefined;
  /** True once `execute()` has resolved. */
  protected hasSucceeded = false;
  protected parsedFlags: object | undefined;
  /** The keys as the user has written them. */
  protected readonly givenKeys = new Set<string>();
  readonly #isOver = new AbortController();
  #onReaderGone = (): void => undefined;

  /**
   * True once the command has finished or was interrupted. Calls that fail after that were cancelled locally,
   * so their errors say nothing about the servers.
   */
  protected get isOver(): boolean {
    return this.#isOver.signal.aborted;
  }

  protected abstract execute(): Promise<void>;

  /** Rethrows an error of `execute()`. Unlike `catch()`, this runs before the command's resources are released. */
  protected async explain(error: unknown): Promise<never> {
    throw error;
  }

  /**
   * Returns the connection flags, such as `--endpoints`, to add to the commands that an error hint suggests.
   * Undefined if there are none to add.
   */
  protected flagsForHint(_error: unknown): ConnectionFlagValues | undefined {
    return undefined;
  }

  /** Returns the invocation for the commands that this command suggests, or that the report of its error suggests. */
  invocation(error?: unknown): Invocation {
    return connectedInvocation(() => this.flagsForHint(error), process.env);
  }

  /** Adds what only this command knows to the hint of its error. */
  completeHint(hint: string, _error: unknown): string {
    return hint;
  }

  /** Releases the command's resources. Called and awaited after success, failure or interruption. */
  protected async dispose(): Promise<void> {}

  override async run(): Promise<void> {
    const { isService } = this.constructor as typeof BaseCommand;
    const isOver = this.#isOver.signal;
    try {
      this.work = this.execute().then(
        () => {
          this.hasSucceeded = true;
        },
        (error) => this.explain(error),
      );
      if (isService) await this.work;
      else
        await Promise.race([this.#finished(this.work), this.#stdoutClosed(isOver), this.#signalled(isOver)]);
    } finally {
      this.#isOver.abort();
      await this.dispose();
    }
  }

  /**
   * Makes the command exit when the reader of its stdout closes the pipe. On Linux, this is usually noticed
   * without waiting for the next write. For commands that may be idle for a long time, such as `watch`.
   */
  protected async exitWhenPipeCloses(): Promise<void> {
    this.exitsOnBrokenPipe = true;
    await watchForReaderGone(this.#isOver.signal, () => this.#onReaderGone());
  }

  /**
   * Runs this CLI command. Use this instead of the oclif framework's static `Command.run`, because that
   * method would load the package configuration a second time.
   */
  start(): Promise<void> {
    return this._run();
  }

  /**
   * Does nothing. The default `init()` of the oclif CLI framework warns about deprecated commands and flags,
   * and this CLI has none.
   */
  protected override async init(): Promise<void> {}

  /** Rethrows the error, so that `main()` prints it and chooses the exit code instead of oclif. */
  protected override async catch(error: Error): Promise<never> {
    throw error;
  }

  protected override async parse<
    F extends Interfaces.OutputFlags<Interfaces.FlagInput>,
    B extends Interfaces.OutputFlags<Interfaces.FlagInput>,
    A extends Interfaces.OutputArgs<Interfaces.ArgInput>,
  >(options: Interfaces.Input<F, B, A>, argv = this.argv): Promise<Interfaces.ParserOutput<F, B, A>> {
    const flags = { ...options.baseFlags, ...options.flags };
    const hidden = hideDashValues(normalizePrefixFlag(normalizeBooleanFlags(argv, flags), flags), flags);
    const input = { ...options, flags: { ...flags, ...hidden.flags } } as typeof options;
    const parsed = await super.parse(input, hidden.argv);
    this.parsedFlags = parsed.flags;
    const args: Interfaces.ArgInput = options.args ?? {};
    for (const token of parsed.raw) {
      if (token.type === "flag") token.input = givenValue(token.input);
      // Only the first word of a repeated argument has that argument's name.
      const definition =
        token.type === "flag" ? flags[token.flag] : (args[token.arg] ?? Object.values(args).at(-1));
      if (definition?.parse === parseKeyInput)
        this.noteKey(token.input, parsed.flags as object as OutputFlagValues);
    }
    return parsed;
  }

  /** Records a key that the user has given, and says if it contains an escape, which etcdctl would take literally. */
  protected noteKey(key: string, flags: OutputFlagValues): void {
    this.givenKeys.add(key);
    const notice = escapeNotice(key);
    if (notice === undefined) return;
    const out = this.outputFor(flags);
    if (!out.isJson) out.notice(notice);
  }

  protected outputFor(flags: OutputFlagValues): Output {
    const isTerminal = process.stdout.isTTY === true;
    const format = defaultFormat(flags.json ? "json" : flags.output, isTerminal, process.env);
    const isColored = !flags["no-color"] && wantsColor(isTerminal, process.env);
    return new Output({ format, isColored, isQuiet: flags.quiet }, process.stdout, process.stderr);
  }

  /** Also waits for the output, because a signal can be lost while its listener is being removed. */
  async #finished(work: Promise<void>): Promise<void> {
    await work;
    this.handlesSignals = false;
    await outputWritten();
  }

  #stdoutClosed(isOver: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onReaderGone = resolve;
      const onError = (error: NodeJS.ErrnoException): void => {
        if (!isReaderGone(error)) reject(outputError(error));
        else if (this.exitsOnBrokenPipe) resolve();
      };
      process.stdout.on("error", onError);
      isOver.addEventListener("abort", () => process.stdout.off("error", onError));
    });
  }

  #signalled(isOver: AbortSignal): Promise<void> {
    return new Promise((_, reject) => {
      for (const [signal, code] of exitSignals) {
        const onSignal = (): void => {
          if (!this.handlesSignals) reject(new ExitWith(code));
        };
        process.on(signal, onSignal);
        isOver.addEventListener("abort", () => process.off(signal, onSignal));
      }
    });
  }
}

/** Base class of commands that connect to a cluster. */
export abstract class ConnectedCommand extends BaseCommand {
  static override baseFlags: typeof outputFlags & typeof connectionFlags = {
    ...outputFlags,
    ...connectionFlags,
  };

  #connected: Connected | undefined;
  #flags: ConnectionFlagValues | undefined;
  #ignoredVariables: readonly string[] = [];
  /**
   * Set by commands that read past revisions. If such a read fails because of a compaction, the error then
   * names the oldest revision that is still available.
   */
  protected readsPastRevisions = false;
  /** The keys whose past the command reads through etcd's API. An error then says if the user's grant of them is in the way. */
  protected pastRange: KeyRange | undefined;
  /** Set by commands that read the change log. An error about missing history then names an endpoint that has more of it. */
  protected readsChangeLog = false;
  /**
   * Set by commands that only read and write keys, and that leave no watch or keep-alive running. In a batch, they pass
   * their client on to each other. Any other command may change users or members, so the lines after it connect again.
   */
  protected sharesClient = false;
  #historyAdvice: string | undefined;

  protected override flagsForHint(): ConnectionFlagValues | undefined {
    // A command can reject its arguments before it connects.
    return this.#flags ?? (this.parsedFlags && withBatchFlags(this.parsedFlags as ConnectionFlagValues));
  }

  /** Also names the variables whose credentials were not sent, if that can be the cause of the error. */
  override completeHint(hint: string, error: unknown): string {
    if (this.#historyAdvice !== undefined) return `${this.#historyAdvice}. Otherwise, ${hint}`;
    if (this.#ignoredVariables.length === 0) return hint;
    const code = toErrorReport(error).exitCode;
    if (code !== exitCode.forbidden && code !== exitCode.unavailable) return hint;
    return `${hint.replace(/\.$/, "")}; ${ignoredText(this.#ignoredVariables)}`;
  }

  protected override async explain(error: unknown): Promise<never> {
    if (this.#connected === undefined) throw error;
    if (this.readsChangeLog && toErrorReport(error).exitCode === exitCode.compacted) {
      const { longerHistoryAdvice } = await import("./longer-history.ts");
      this.#historyAdvice = await longerHistoryAdvice(this.#connected);
    }
    if ((error as MetaStoreError).etcdCode !== "compacted") throw error;
    if (this.pastRange !== undefined) await throwIfGrantedLater(this.#connected.client, this.pastRange);
    if (!this.readsPastRevisions) throw error;
    const { explainCompacted } = await import("./input/points.ts");
    return explainCompacted(this.#connected.client, error as MetaStoreError);
  }

  /**
   * Creates a client from the connection flags, the environment and the context. The client is closed when the command
   * finishes. `extra` holds options that no flag sets.
   * @throws UsageError if the connection flags are invalid.
   */
  protected async connect(flags: ConnectionFlagValues, extra: CliConnectOptions = {}): Promise<Connected> {
    flags = withBatchFlags(flags);
    this.#flags = flags;
    const cluster = await resolveCluster(flags, commandEnvironment());
    this.#flags = { ...flags, userName: cluster.user?.name };
    this.#ignoredVariables = cluster.ignored;
    const options = { ...extra, ...(await connectOptionsOf(cluster, flags, readInput)) };
    const library = securedLibrary(await import("./client-library.ts"), options);
    if (!this.sharesClient) destroyIdleClients();
    const client = takeClient(options) ?? library.connect(options);
    this.#connected = {
      client,
      library,
      timeoutMs: options.timeoutMs,
      isTimeoutSet: cluster.timeout !== undefined,
      options,
      changesPath: cluster.changes || undefined,
    };
    return this.#connected;
  }

  /**
   * Connects like {@link connect}, for a command that writes keys, users or roles. If METASTORE_OPERATION is set or a batch is
   * running, the client's writes are a part of that operation, whose ID is `options.operation`. It replaces `extra.operation`.
   * @throws UsageError if the variable does not name an operation of this cluster.
   */
  protected async connectToWrite(
    flags: ConnectionFlagValues,
    extra: CliConnectOptions = {},
  ): Promise<Connected> {
    const { assertOperationOf, scriptOperation, startOperation } = await import("./operation.ts");
    const { joinBatch } = await import("./output/undo-hint.ts");
    const batch = joinBatch(this);
    const operation = batch?.operation ?? scriptOperation();
    const connected = await this.connect(flags, {
      ...extra,
      operation: batch === undefined ? (operation ?? extra.operation) : operation,
    });
    if (batch?.isStarted) return connected;
    if (operation !== undefined) await assertOperationOf(connected.client, operation);
    if (batch === undefined) return connected;
    batch.operation = operation ?? (await startOperation(connected.client));
    batch.isStarted = true;
    return batch.operation === operation
      ? connected
      : this.reconnectWithOperation(connected, batch.operation);
  }

  /** Replaces the client by one whose writes are a part of an operation, because the options of a client are fixed. */
  protected reconnectWithOperation(connected: Connected, operation: string | undefined): Connected {
    connected.client.destroy();
    const options = { ...connected.options, operation };
    this.#connected = { ...connected, options, client: connected.library.connect(options) };
    return this.#connected;
  }

  /**
   * Rethrows a CLI command's error with more detail. If a signal interrupted a write that may have been
   * applied, the error says so. If the server was unreachable and a test connection finds the cause, the
   * error includes that cause. A denied request is reported with its user and keys.
   */
  protected override async catch(error: Error & { readonly code?: string }): Promise<never> {
    if (error instanceof ExitWith && this.work !== undefined) throw await interruptionError(error, this.work);
    if (this.#connected === undefined) throw error;
    if (toErrorReport(error).etcdCode === "permissionDenied") {
      const { withDeniedRequest } = await import("./errors/denied-request.ts");
      throw withDeniedRequest(error, this.#connected.options, [...this.givenKeys], this.parsedFlags ?? {});
    }
    if (error.code !== "UNAVAILABLE") throw error;
    const { withDiagnosis } = await import("./errors/connection-diagnosis.ts");
    throw await withDiagnosis(error, this.#connected);
  }

  protected override async dispose(): Promise<void> {
    if (this.#connected === undefined) return;
    const { client, options } = this.#connected;
    if (this.sharesClient && this.hasSucceeded && batchFlags() !== undefined) keepClient(client, options);
    else client.destroy();
  }
}

function withBatchFlags<F extends ConnectionFlagValues>(flags: F): F {
  if ((flags.context ?? flags.endpoints ?? flags.config) !== undefined) return flags;
  const inherited = Object.entries(batchFlags() ?? {}).filter(
    ([name]) => flags[name as keyof F] === undefined,
  );
  return { ...flags, ...Object.fromEntries(inherited) };
}

/**
 * Returns the error to report for a CLI command that a signal interrupted. If the server may have applied an
 * interrupted write, the error says so.
 */
async function interruptionError(end: ExitWith, work: Promise<void>): Promise<Error> {
  const failed = work.then(
    () => undefined,
    (error: MetaStoreError | ExplainedError) => error,
  );
  const failure = await Promise.race([failed, nextLoopIteration(undefined)]);
  const interrupted = { exitCode: end.exitCode as ExitCode, message: "interrupted" };
  if (failure instanceof ExplainedError)
    return new ExplainedError(failure.cause, { ...failure.explanation, ...interrupted });
  return failure?.outcome === "unknown" ? new ExplainedError(failure, interrupted) : end;
}
