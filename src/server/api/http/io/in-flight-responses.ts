import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { createDeferred } from "../../../../lib/async/deferred.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { limits } from "../../../../lib/limits.ts";
import type { WritesAnswered } from "../../transport/transport.ts";
import { unreadBodies } from "./body-budget.ts";

/**
 * The connections of an HTTP server, and the answers that are not with their clients yet. Node counts a connection as idle as
 * soon as its answer is complete, and cuts it off when the server closes, however much of it is still on its way.
 */
export class OpenAnswers {
  readonly #clock: Clock;
  /** Answers go with their connection: one that is pipelined and never had its turn does not close by itself. */
  readonly #connections = new Map<Duplex, Set<ServerResponse>>();
  #isClosing = false;
  #onAllClosed: () => void = () => {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  addConnection(socket: Duplex): void {
    this.#connections.set(socket, new Set());
    socket.once("close", () => {
      this.#connections.delete(socket);
      if (this.#connections.size === 0) this.#onAllClosed();
    });
  }

  add({ socket }: IncomingMessage, answer: ServerResponse): void {
    const answers = this.#connections.get(socket);
    if (answers === undefined) return;
    answers.add(answer);
    if (this.#isClosing) answer.shouldKeepAlive = false;
    // It is whole, and what the connection does not take at once stays in memory.
    answer.once("prefinish", () => {
      if (answer.writableLength === 0) return;
      answer.once(
        "close",
        unreadBodies.hold(answer.writableLength, () => socket.destroy()),
      );
    });
    answer.once("close", () => {
      answers.delete(answer);
      if (this.#isClosing && answers.size === 0) socket.end(() => socket.destroy());
    });
  }

  /** Whether the client of that connection is being answered. */
  hasBegunAt(socket: Duplex): boolean {
    for (const answer of this.#connections.get(socket) ?? [])
      if (answer.headersSent && !answer.writableEnded) return true;
    return false;
  }

  /** Closes the connections that wait for another request, if they have taken all answers so far. */
  closeIdle(): void {
    for (const [socket, answers] of this.#connections)
      if (hasAnswered(socket) && answers.size === 0) socket.destroy();
  }

  /** Resolves when all are answered; after `graceMs` and `writesAnswered` only answers that are whole are waited for, stopAnswersMsMax long. */
  async close(graceMs: number, writesAnswered?: WritesAnswered): Promise<void> {
    this.#isClosing = true;
    for (const answers of this.#connections.values())
      for (const answer of answers) answer.shouldKeepAlive = false;
    this.#closeUnawaited();
    if (graceMs > 0) {
      await this.#allClosed(graceMs);
      if (this.#connections.size > 0) await writesAnswered?.();
      for (const answers of this.#connections.values())
        for (const answer of answers) if (!answer.writableEnded) answers.delete(answer);
      this.#closeUnawaited();
      await this.#allClosed(limits.stopAnswersMsMax);
    }
    for (const socket of this.#connections.keys()) socket.destroy();
  }

  #closeUnawaited(): void {
    for (const [socket, answers] of this.#connections) if (answers.size === 0) socket.destroy();
  }

  async #allClosed(msMax: number): Promise<void> {
    if (this.#connections.size === 0) return;
    const allClosed = createDeferred<void>();
    this.#onAllClosed = allClosed.resolve;
    const timer = this.#clock.after(msMax, allClosed.resolve);
    await allClosed.promise;
    timer.cancel();
  }
}

/** Whether an answer has begun. */
export function hasAnswered(socket: Duplex): boolean {
  const { bytesWritten } = socket as Partial<Socket>;
  return bytesWritten !== undefined && bytesWritten > 0;
}
