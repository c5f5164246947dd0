/** Writes the lines of a log to stdout or stderr without ever waiting for the reader. */

import type { Writable } from "node:stream";
import { limits } from "../../lib/limits.ts";
import { isRegularFile } from "./log-file.ts";

/** The part of a log's observer that {@link StandardOutput} calls. */
interface Observer {
  writeFailed(error: Error): void;
  dropped(lineCount: number): void;
}

/** An output that keeps up to `limits.logBufferBytesMax` while its reader stalls, and drops further lines. */
export class StandardOutput {
  readonly #stream: Writable;
  readonly #observer: Observer;

  /** Returns undefined unless `output` names stdout or stderr, and that is something other than a regular file. */
  static open(output: string, observer: Observer): StandardOutput | undefined {
    const name = /^(?:\/dev\/)?(stdout|stderr)$/.exec(output)?.[1] as "stdout" | "stderr" | undefined;
    if (name === undefined || isRegularFile(name === "stdout" ? 1 : 2)) return undefined;
    return new StandardOutput(process[name], observer);
  }

  constructor(stream: Writable, observer: Observer) {
    this.#stream = stream;
    this.#observer = observer;
    stream.on("error", this.#onError);
  }

  write(line: string | Buffer): void {
    if (this.#stream.writableLength + line.length > limits.logBufferBytesMax) this.#observer.dropped(1);
    else this.#stream.write(line);
  }

  /** Does nothing, because a standard stream is not rotated. */
  reopen(): void {}

  close(): void {
    this.#stream.off("error", this.#onError);
  }

  readonly #onError = (error: Error): void => {
    this.#observer.writeFailed(error);
    this.#observer.dropped(1);
  };
}
