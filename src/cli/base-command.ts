import { setImmediate as nextTurn } from "node:timers/promises";
import { Command, type Interfaces } from "@oclif/core";
import type { ConnectOptions, MetaStoreClient, MetaStoreError } from "../client/index.ts";
import { withoutSwitchValues } from "./dispatch/boolean-flags.ts";
import { type ExitCode, ExitWith, endingSignals, outputError } from "./errors/exit-codes.ts";
import { ExplainedError } from "./errors/explained-error.ts";
import {
  type ConnectionFlagValues,
  connectionFlags,
  defaultFormat,
  type OutputFlagValues,
  outputFlags,
  switchesOf,
  toConnectOptions,
} from "./flags.ts";
import { readInput } from "./input/stdin.ts";
import { watchForReaderGone } from "./output/broken-pipe.ts";
import { Output, wantsColor } from "./output/output.ts";

type ClientLibrary = typeof import("../client/index.ts");

/** A connected client, with the library it comes from: commands load it only when they connect. */
export interface Connected {
  readonly client: MetaStoreClient;
  readonly library: ClientLibrary;
  readonly timeoutMs: number;
  /** What the client was made with, for commands that make further ones. */
  readonly options: ConnectOptions;
}

/**
 * What every command has in common: output by the contract, Ctrl-C and other signals end it when it has tidied up,
 * and its errors go up to main(), which alone prints them.
 */
export abstract class BaseCommand extends Command {
  static override baseFlags: typeof outputFlags = outputFlags;
  /** True for a command that ends by its own rules: neither Ctrl-C nor a closed stdout ends it from here. */
  static readonly isService: boolean = false;

  /**
   * Whether its work is what it prints: it is over, with 0, when nobody reads that any more. All others do their work to its end,
   * whoever reads of it.
   */
  protected endsWithReader = false;
  /** What execute() comes to, also where the command has ended before it. */
  protected work: Promise<void> | undefined;
  readonly #isOver = new AbortController();
  #onReaderGone = (): void => undefined;

  /** Whether it has ended under execute(), as by Ctrl-C: what calls come to that this has cut off says nothing about servers. */
  protected get isOver(): boolean {
    return this.#isOver.signal.aborted;
  }

  protected abstract execute(): Promise<void>;

  /** Called, and waited for, when the command is over, however it ended. */
  protected async dispose(): Promise<void> {}

  override async run(): Promise<void> {
    const { isService } = this.constructor as typeof BaseCommand;
    const isOver = this.#isOver.signal;
    try {
      this.work = this.execute();
      if (isService) await this.work;
      else await Promise.race([this.work, this.#stdoutClosed(isOver), this.#signalled(isOver)]);
    } finally {
      this.#isOver.abort();
      await this.dispose();
    }
  }

  /** For a command that waits for what it prints: it ends with its reader, and not with the next thing that there is to print. */
  protected async followReader(): Promise<void> {
    this.endsWithReader = true;
    await watchForReaderGone(this.#isOver.signal, () => this.#onReaderGone());
  }

  /** Runs it to its end. Command.run of oclif would read the package's configuration once more. */
  start(): Promise<void> {
    return this._run();
  }

  /** oclif would look for warnings to print: nothing here is deprecated. */
  protected override async init(): Promise<void> {}

  /** oclif's own printing, exit codes and stack traces give way to main(). */
  protected override async catch(error: Error): Promise<never> {
    throw error;
  }

  protected override parse<
    F extends Interfaces.OutputFlags<Interfaces.FlagInput>,
    B extends Interfaces.OutputFlags<Interfaces.FlagInput>,
    A extends Interfaces.OutputArgs<Interfaces.ArgInput>,
  >(options: Interfaces.Input<F, B, A>, argv = this.argv): Promise<Interfaces.ParserOutput<F, B, A>> {
    return super.parse(options, withoutSwitchValues(argv, { ...options.baseFlags, ...options.flags }));
  }

  protected outputFor(flags: OutputFlagValues): Output {
    const isTerminal = process.stdout.isTTY === true;
    const format = defaultFormat(flags.json ? "json" : flags.output, isTerminal, process.env);
    const isColored = !flags["no-color"] && wantsColor(isTerminal, process.env);
    return new Output({ format, isColored, isQuiet: flags.quiet }, process.stdout, process.stderr);
  }

  #stdoutClosed(isOver: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onReaderGone = resolve;
      const onError = (error: NodeJS.ErrnoException): void => {
        if (error.code !== "EPIPE") reject(outputError(error));
        else if (this.endsWithReader) resolve();
      };
      process.stdout.on("error", onError);
      isOver.addEventListener("abort", () => process.stdout.off("error", onError));
    });
  }

  #signalled(isOver: AbortSignal): Promise<void> {
    return new Promise((_, reject) => {
      for (const [signal, code] of endingSignals) {
        const onSignal = (): void => reject(new ExitWith(code));
        process.on(signal, onSignal);
        isOver.addEventListener("abort", () => process.off(signal, onSignal));
      }
    });
  }
}

/** A command that talks to a server. */
export abstract class ConnectedCommand extends BaseCommand {
  static override baseFlags: typeof outputFlags & typeof connectionFlags = {
    ...outputFlags,
    ...connectionFlags,
  };

  #connected: Connected | undefined;

  protected override parse<
    F extends Interfaces.OutputFlags<Interfaces.FlagInput>,
    B extends Interfaces.OutputFlags<Interfaces.FlagInput>,
    A extends Interfaces.OutputArgs<Interfaces.ArgInput>,
  >(options: Interfaces.Input<F, B, A>, argv = this.argv): Promise<Interfaces.ParserOutput<F, B, A>> {
    return super.parse(options, [...switchesOf(process.env), ...argv]);
  }

  /** @throws UsageError when the flags name no server */
  protected async connect(flags: ConnectionFlagValues): Promise<Connected> {
    const options = await toConnectOptions(flags, process.env, readInput);
    const library = await import("../client/index.ts");
    const client = library.connect(options);
    this.#connected = { client, library, timeoutMs: options.timeoutMs, options };
    return this.#connected;
  }

  /** Where no connection came about, a second look at the server tells why. */
  protected override async catch(error: Error & { readonly code?: string }): Promise<never> {
    if (error instanceof ExitWith && this.work !== undefined) throw await withOutcome(error, this.work);
    if (error.code !== "UNAVAILABLE" || this.#connected === undefined) throw error;
    const { explain } = await import("./errors/connection-diagnosis.ts");
    throw await explain(error, this.#connected);
  }

  protected override async dispose(): Promise<void> {
    this.#connected?.client.close();
  }
}

/** The client is closed by now: a call that a signal has cut off has failed, and knows whether it may have been applied. */
async function withOutcome(end: ExitWith, work: Promise<void>): Promise<Error> {
  const failed = work.then(
    () => undefined,
    (error: MetaStoreError | ExplainedError) => error,
  );
  const failure = await Promise.race([failed, nextTurn(undefined)]);
  const interrupted = { exitCode: end.exitCode as ExitCode, message: "interrupted" };
  if (failure instanceof ExplainedError)
    return new ExplainedError(failure.cause, { ...failure.explanation, ...interrupted });
  return failure?.outcome === "unknown" ? new ExplainedError(failure, interrupted) : end;
}
