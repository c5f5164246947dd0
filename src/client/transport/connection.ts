import type { Socket } from "node:net";
import {
  type ChannelCredentials,
  Client,
  type ClientReadableStream,
  connectivityState,
  type Metadata,
  type ServiceError,
} from "@grpc/grpc-js";
import { grpcCode } from "../../lib/errors.ts";
import { closedText } from "../errors.ts";
import { abortedFailure, onAbort } from "./abort.ts";
import { CallFailure, toCallFailure } from "./call-failure.ts";
import { dialled } from "./dialer.ts";
import type { Endpoint } from "./endpoint.ts";
import { LifeCheck, signMsMax } from "./liveness-probe.ts";
import { healthPath } from "./methods.ts";
import { ObservedCredentials } from "./observed-credentials.ts";

export type ReadCall = ClientReadableStream<Buffer>;

/** A call on which both sides write as long as they like. */
export interface DuplexCall {
  send(message: Buffer): void;
  /** Nothing is heard of the call afterwards. */
  cancel(): void;
}

export interface DuplexHandlers {
  onMessage(message: Buffer): void;
  /** Once, unless the call was cancelled. */
  onEnd(failure: CallFailure): void;
}

const channelOptions = {
  // Lists and snapshots have no upper size; requests are limited by the server.
  "grpc.max_receive_message_length": -1,
  "grpc.max_send_message_length": -1,
  "grpc.initial_reconnect_backoff_ms": 50,
  "grpc.max_reconnect_backoff_ms": 250,
  // A name whose address has changed is looked up again as soon as the old one fails.
  "grpc.dns_min_time_between_resolutions_ms": 1_000,
  // A pool of its own: closing the client closes its sockets.
  "grpc.use_local_subchannel_pool": 1,
  "grpc.enable_http_proxy": 0,
  "grpc.service_config_disable_resolution": 1,
};

const identity = (bytes: Buffer): Buffer => bytes;
const noBytes = Buffer.alloc(0);

/** How long a server may always take to greet, though nobody waits any more: many clients at a time keep one busy for seconds. */
const readyMsMin = 10_000;

/** A time of performance.now() by the computer's clock, as grpc-js wants it: one that may be set at any moment. */
function wallMs(timeMs: number): number {
  return Date.now() + timeMs - performance.now();
}

/** One HTTP/2 channel to one server; it dials on first use and again after every loss. */
export class Connection {
  readonly endpoint: Endpoint;
  readonly #credentials: ObservedCredentials;
  /** What ends each call under way, with the reason. */
  readonly #calls = new Set<(failure: CallFailure) => void>();
  /** The same of calls that last as long as both sides like. */
  readonly #duplexCalls = new Set<(failure: CallFailure) => void>();
  readonly #lifeCheck = new LifeCheck(this, () =>
    this.#hangUp(new CallFailure(grpcCode.unavailable, "the server is silent", true)),
  );
  readonly #readyMsMax: number;
  #client: Client | undefined;
  /** Those of the present client, also while they dial. */
  #sockets = new Set<Socket>();
  /** Why nothing more is sent; undefined while it is in use. */
  #closed: CallFailure | undefined;

  /** @param connectTimeoutMs the longest that a call waits for a connection */
  constructor(endpoint: Endpoint, credentials: ChannelCredentials, connectTimeoutMs: number) {
    this.endpoint = endpoint;
    this.#readyMsMax = Math.max(readyMsMin, connectTimeoutMs);
    this.#credentials = new ObservedCredentials(credentials);
  }

  /** Whether a call is under way. */
  get isBusy(): boolean {
    return this.#calls.size + this.#duplexCalls.size > 0;
  }

  /** Whether the server's certificate was objected to last, and never found good. */
  get isServerUntrusted(): boolean {
    return this.#credentials.isServerUntrusted;
  }

  /** Bytes that came over the present sockets. */
  get bytesRead(): number {
    return [...this.#sockets].reduce((sum, socket) => sum + socket.bytesRead, 0);
  }

  get isReady(): boolean {
    return this.#client?.getChannel().getConnectivityState(false) === connectivityState.READY;
  }

  /**
   * Waits until the channel is ready or has failed; a failed one answers the next call at once with its reason.
   *
   * @throws CallFailure when neither happens within `timeoutMs`: a server that drops packets
   */
  async settle(timeoutMs: number): Promise<void> {
    const deadlineMs = performance.now() + timeoutMs;
    for (;;) {
      const channel = this.#open().getChannel();
      const state = channel.getConnectivityState(true);
      if (state === connectivityState.READY || state === connectivityState.TRANSIENT_FAILURE) return;
      const changed = await new Promise<boolean>((resolve) => {
        channel.watchConnectivityState(state, wallMs(deadlineMs), (error) => resolve(error === undefined));
      });
      if (!changed) {
        const text = `no connection within ${Math.ceil(timeoutMs)} ms`;
        throw new CallFailure(grpcCode.unavailable, text, false);
      }
    }
  }

  /**
   * @param deadlineMs by performance.now()
   * @throws CallFailure for every status but OK
   */
  async unary(
    path: string,
    request: Buffer,
    metadata: Metadata,
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<Buffer> {
    if (signal?.aborted) throw abortedFailure(false);
    const client = this.#open();
    return new Promise((resolve, reject) => {
      const options = { deadline: wallMs(deadlineMs) };
      const end = (failure: CallFailure): void => {
        reject(failure);
        call.cancel();
      };
      const stopListening = onAbort(signal, () => end(abortedFailure(true)));
      const onAnswer = (error: ServiceError | null, response?: Buffer): void => {
        this.#ended(end);
        stopListening();
        if (error) reject(toCallFailure(error));
        else resolve(response!);
      };
      const call = client.makeUnaryRequest(path, identity, identity, request, metadata, options, onAnswer);
      this.#calls.add(end);
      this.#lifeCheck.start();
    });
  }

  duplex(path: string, metadata: Metadata, handlers: DuplexHandlers): DuplexCall {
    const call = this.#open().makeBidiStreamRequest(path, identity, identity, metadata);
    // A status may follow the end or the data; only the first end of a call counts.
    const end = (failure: CallFailure): void => {
      if (!this.#duplexCalls.delete(end)) return;
      call.cancel();
      handlers.onEnd(failure);
    };
    this.#duplexCalls.add(end);
    this.#lifeCheck.start();
    call.on("data", (message: Buffer) => {
      if (this.#duplexCalls.has(end)) handlers.onMessage(message);
    });
    call.on("error", (error: ServiceError) => end(toCallFailure(error)));
    call.on("end", () => end(new CallFailure(grpcCode.unavailable, "the server ended the stream", true)));
    return {
      send: (message) => call.write(message),
      cancel: () => {
        this.#duplexCalls.delete(end);
        call.cancel();
      },
    };
  }

  /** One request, answered by a stream. */
  read(path: string, request: Buffer, metadata: Metadata): ReadCall {
    const call = this.#open().makeServerStreamRequest(path, identity, identity, request, metadata);
    const end = (failure: CallFailure): void => {
      call.destroy(failure);
      call.cancel();
    };
    this.#calls.add(end);
    this.#lifeCheck.start();
    call.on("close", () => this.#ended(end));
    return call;
  }

  /** Asks the server something small, and waits for any answer, or `signMsMax`. */
  async ask(): Promise<void> {
    const deadline = wallMs(performance.now() + signMsMax);
    const client = this.#client;
    await new Promise((resolve) => {
      if (client === undefined) resolve(undefined);
      else client.makeUnaryRequest(healthPath, identity, identity, noBytes, { deadline }, resolve);
    });
  }

  /** Ends all calls and closes the socket. */
  close(): void {
    this.#closed = new CallFailure(grpcCode.canceled, closedText, false);
    this.#hangUp(new CallFailure(grpcCode.canceled, closedText, true));
  }

  /** Takes no more calls, and ends those that would last; the socket is closed after the last of the others. */
  retire(): void {
    const text = "the endpoint is no longer in use";
    this.#closed = new CallFailure(grpcCode.unavailable, text, false);
    for (const end of [...this.#duplexCalls]) end(new CallFailure(grpcCode.unavailable, text, true));
    if (!this.isBusy) this.#hangUp(this.#closed);
  }

  #ended(end: (failure: CallFailure) => void): void {
    this.#calls.delete(end);
    if (this.#closed && !this.isBusy) this.#hangUp(this.#closed);
  }

  /** @throws CallFailure after close() or retire() */
  #open(): Client {
    if (this.#closed) throw this.#closed;
    if (this.#client !== undefined) return this.#client;
    const dialling = dialled({
      sockets: this.#sockets,
      readyMsMax: this.#readyMsMax,
      onGivenUp: () => this.#rest(),
    });
    this.#client = new Client(this.endpoint.target, this.#credentials, { ...channelOptions, ...dialling });
    return this.#client;
  }

  /**
   * Dials no more until somebody asks: a host that drops packets would hold a process that forgot to close its client. Calls may be
   * under way on the connection before, which the server lets end, and another address of the host may have answered.
   */
  #rest(): void {
    const { isReady } = this;
    if (!isReady && !this.isBusy)
      this.#hangUp(new CallFailure(grpcCode.unavailable, "no connection in time", false));
  }

  /** Ends all calls; the next dials anew. */
  #hangUp(failure: CallFailure): void {
    const client = this.#client;
    const sockets = this.#sockets;
    this.#client = undefined;
    this.#sockets = new Set();
    for (const end of [...this.#calls, ...this.#duplexCalls]) end(failure);
    const close = (): void => {
      client?.close();
      // Closed in all form, they would wait for the other side, which may be silent.
      for (const socket of sockets) socket.destroy();
    };
    close();
    // grpc-js hands over an address a turn after it was asked for, also to a closed channel, which then connects to it.
    setImmediate(close);
  }
}
