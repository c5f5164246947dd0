import type { MaybePromise } from "../../../lib/async/maybe-promise.ts";
import { Pending, type PendingListener } from "../../../lib/async/pending.ts";
import type { TransportOptions, UnaryHandler } from "../transport/transport.ts";
import { GrpcCall } from "./grpc-call.ts";
import { unexpectedEnd } from "./grpc-status.ts";
import type { RequestHead } from "./http2/request-head.ts";
import type { StreamHost } from "./http2/stream.ts";

/** One request, one answer. The handler runs as soon as the request is whole; the half-close is not waited for. */
export class UnaryCall extends GrpcCall implements PendingListener<MaybePromise<Buffer>> {
  readonly #handle: UnaryHandler;
  #hasRequest = false;
  /** The handler was called, and has not answered. */
  #isRunning = false;
  #isAbandoned = false;

  constructor(
    host: StreamHost,
    id: number,
    head: RequestHead,
    options: TransportOptions,
    handle: UnaryHandler,
  ) {
    super(host, id, head, options);
    this.#handle = handle;
  }

  override onTaken(): void {}

  override onGone(): void {
    super.onGone();
    if (!this.#isRunning) return;
    this.#isAbandoned = true;
    this.host.abandonedCalls++;
  }

  override onValue(message: MaybePromise<Buffer>): void {
    if (message instanceof Promise) {
      this.#answerLater(message);
      return;
    }
    this.#settle();
    super.onValue(message);
  }

  override onError(error: unknown): void {
    this.#settle();
    super.onError(error);
  }

  #answerLater(message: Promise<Buffer>): void {
    message.then(
      (answered) => this.onValue(answered),
      (error: unknown) => this.onError(error),
    );
  }

  #settle(): void {
    this.#isRunning = false;
    if (!this.#isAbandoned) return;
    this.#isAbandoned = false;
    this.host.abandonedCalls--;
  }

  protected override get keepsRequest(): boolean {
    return true;
  }

  protected override start(): void {}

  protected override receive(message: Buffer): void {
    this.#hasRequest = true;
    this.stopReading();
    this.#isRunning = true;
    const answer = this.#handle(message, this);
    if (answer instanceof Pending) answer.listen(this);
    else this.onValue(answer);
  }

  protected override halfClosed(): void {
    if (!this.#hasRequest) this.finish(unexpectedEnd);
  }
}
