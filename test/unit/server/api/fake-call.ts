/** In-memory calls and streams, for testing the service handlers without a transport. */

import assert from "node:assert/strict";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { type errorTable, RequestError } from "../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import {
  type CallContext,
  createMethodTable,
  type DuplexStream,
  type MethodTable,
  type MethodTableOptions,
  Operations,
  type OperationsOptions,
  type ServerStream,
  sendQueueLimits,
} from "../../../../src/server/api/index.ts";
import { defaultConfig } from "../../../../src/server/config/index.ts";
import type { MemberNode } from "../../../../src/server/node/index.ts";
import { createMemory } from "../../../support/client-memory.ts";

export const tableOptions: MethodTableOptions & OperationsOptions = {
  config: defaultConfig({ bcryptCost: 4 }),
  jwt: undefined,
  clock: new SystemClock(),
  memory: createMemory(),
  log: silentLogger,
};

export class FakeContext implements CallContext {
  readonly metadata: Map<string, string>;
  readonly timeoutMs = undefined;
  readonly peer = "127.0.0.1:1";
  isCancelled = false;
  readonly #listeners: (() => void)[] = [];

  constructor(metadata: Record<string, string> = {}) {
    this.metadata = new Map(Object.entries(metadata));
  }

  get isAbandoned(): boolean {
    return this.isCancelled;
  }

  onCancel(fn: () => void): void {
    if (this.isCancelled) fn();
    else this.#listeners.push(fn);
  }

  /** Number of registered cancellation listeners. */
  get listeners(): number {
    return this.#listeners.length;
  }

  cancel(): void {
    this.isCancelled = true;
    for (const listener of this.#listeners.splice(0)) listener();
  }
}

/**
 * A stream whose client reads every message immediately or, while `isReading` is false, only when `take` is
 * called.
 */
export class FakeStream implements DuplexStream, ServerStream {
  readonly context: FakeContext;
  readonly sent: Buffer[] = [];
  queuedBytes = 0;
  queuedMessages = 0;
  isReading = true;
  isPaused = false;
  /** Undefined while the stream is open, then "ok" or the error that ended it. */
  ended: "ok" | Error | undefined;
  #queue: Buffer[] = [];
  #isBlocked = false;
  #inbox: Buffer[] = [];
  #message: ((message: Buffer) => void) | undefined;
  #halfClose: (() => void) | undefined;
  #drain: (() => void) | undefined;

  constructor(metadata: Record<string, string> = {}) {
    this.context = new FakeContext(metadata);
  }

  send(message: Buffer): boolean {
    if (this.ended !== undefined || this.context.isCancelled) return false;
    if (this.isReading) {
      this.sent.push(message);
      return true;
    }
    this.#queue.push(message);
    this.queuedBytes += message.length;
    this.queuedMessages++;
    if (this.queuedBytes < sendQueueLimits.bytesMax && this.queuedMessages < sendQueueLimits.messagesMax) {
      return true;
    }
    this.#isBlocked = true;
    return false;
  }

  /** Makes the client read all queued messages and keep reading. */
  take(): void {
    this.isReading = true;
    this.sent.push(...this.#queue);
    this.#queue = [];
    this.queuedBytes = 0;
    this.queuedMessages = 0;
    if (!this.#isBlocked) return;
    this.#isBlocked = false;
    this.#drain?.();
  }

  /**
   * Delivers a request message. If the handler throws, the stream ends with that error, as in a real
   * transport.
   */
  receive(message: Buffer): void {
    this.#inbox.push(message);
    this.#deliver();
  }

  halfClose(): void {
    this.#halfClose?.();
  }

  onMessage(fn: (message: Buffer) => void): void {
    this.#message = fn;
  }

  onHalfClose(fn: () => void): void {
    this.#halfClose = fn;
  }

  onDrain(fn: () => void): void {
    this.#drain = fn;
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
    this.#deliver();
  }

  end(error?: Error): void {
    this.ended ??= error ?? "ok";
  }

  /** Number of request messages that wait for `resume`. */
  get waiting(): number {
    return this.#inbox.length;
  }

  #deliver(): void {
    while (!this.isPaused && this.#inbox.length > 0 && this.ended === undefined) {
      try {
        this.#message?.(this.#inbox.shift() as Buffer);
      } catch (error) {
        this.end(error as Error);
      }
    }
  }
}

export class FakeApi {
  readonly methods: MethodTable;
  readonly #operations: Operations;

  constructor(node: MemberNode, options: Partial<MethodTableOptions & OperationsOptions> = {}) {
    const all = { ...tableOptions, memory: createMemory(options.clock), ...options };
    this.#operations = new Operations(node, all);
    this.methods = createMethodTable(this.#operations, all);
  }

  /** Stops the password-hashing thread, if it was started. */
  close(): void {
    this.#operations.credentials.close();
  }

  async call(path: string, request: Buffer, metadata: Record<string, string> = {}): Promise<Buffer> {
    const method = this.methods.get(path);
    assert.ok(method?.kind === "unary", path);
    return method.handle(request, new FakeContext(metadata));
  }

  /** Opens a bidirectional stream. If the handler throws, the stream ends with that error. */
  open(path: string, metadata: Record<string, string> = {}): FakeStream {
    const method = this.methods.get(path);
    assert.ok(method?.kind === "duplex", path);
    const stream = new FakeStream(metadata);
    try {
      // A stream is only rejected synchronously, and the limit on its message size is the transport's concern.
      void method.admit?.(stream.context);
      method.handle(stream);
    } catch (error) {
      stream.end(error as Error);
    }
    return stream;
  }

  /** Starts a server-streaming call. If `isReading` is false, the client reads nothing until `take`. */
  stream(path: string, request: Buffer, isReading = true, metadata: Record<string, string> = {}): FakeStream {
    const method = this.methods.get(path);
    assert.ok(method?.kind === "serverStream", path);
    const stream = new FakeStream(metadata);
    stream.isReading = isReading;
    method.handle(request, stream);
    return stream;
  }

  async rejects(
    path: string,
    request: Buffer,
    code: keyof typeof errorTable,
    metadata: Record<string, string> = {},
  ): Promise<void> {
    await assert.rejects(this.call(path, request, metadata), (error) => {
      assert.ok(error instanceof RequestError, String(error));
      assert.equal(error.code, code);
      return true;
    });
  }
}
