/** The gRPC channel to one endpoint, and the calls that are in flight on it. */

import type { Socket } from "node:net";
import { setImmediate as nextIteration } from "node:timers/promises";
import {
  Client,
  type ClientReadableStream,
  connectivityState,
  type Metadata,
  type ServiceError,
} from "@grpc/grpc-js";
import { grpcCode } from "../../lib/errors.ts";
import { timelineHeader } from "../../lib/timeline.ts";
import type { ClientClock, Timer } from "../clock.ts";
import { connectionChannel } from "../diagnostics.ts";
import { closedText } from "../errors.ts";
import type { ConnectionEvent, ResolvedOptions } from "../options.ts";
import { abortedFailure, onAbort } from "./abort.ts";
import type { AddressList } from "./address-list.ts";
import { CallFailure, toCallFailure } from "./call-failure.ts";
import { bytesReadBy, toChannelOptions } from "./dialer.ts";
import type { Endpoint } from "./endpoint.ts";
import { healthPath, isLeaderRequiredBy } from "./methods.ts";
import type { ObservedCredentials } from "./observed-credentials.ts";

export type ReadCall = ClientReadableStream<Buffer>;

/** The encoded response to a unary call, and the timeline of the member that sent it. */
export interface Reply {
  readonly bytes: Buffer;
  readonly timelineId: string | undefined;
}

/** Returns the timeline in the initial metadata of a response, or undefined if the server is etcd. */
const timelineIn = (metadata: Metadata): string | undefined =>
  metadata.get(timelineHeader)[0] as string | undefined;

/** Adds the timeline to the header of a decoded response, and returns the same object. */
export function withTimeline<Response>(response: Response, timelineId: string | undefined): Response {
  const { header } = response as { header?: { timelineId?: string } };
  if (header !== undefined && timelineId !== undefined) header.timelineId = timelineId;
  return response;
}

/** A bidirectional streaming call. */
export interface DuplexCall {
  send(message: Buffer): void;
  /** While the call is paused, it delivers no messages, and flow control slows down the server. */
  setPaused(isPaused: boolean): void;
  /** Cancels the call. No handler is called afterwards. */
  cancel(): void;
}

export interface DuplexHandlers {
  onMessage(message: Buffer, timelineId: string | undefined): void;
  /** Called once when the call ends, unless it was cancelled. */
  onEnd(failure: CallFailure): void;
}

/** The state of an endpoint that its successive connections share. */
export interface Destination {
  readonly endpoint: Endpoint;
  readonly credentials: ObservedCredentials;
  readonly addresses: AddressList;
  /** The time at which the client last replaced its connection to this endpoint. */
  replacedMs: number;
  /** Number of replacements since a call that needs a leader last succeeded at this endpoint. */
  replacementCount: number;
  /** True once a connection to this endpoint has been established. */
  hasConnected: boolean;
}

const channelOptions = {
  // The server enforces the limit on requests.
  "grpc.max_send_message_length": -1,
  "grpc.initial_reconnect_backoff_ms": 50,
  "grpc.max_reconnect_backoff_ms": 250,
  // A private subchannel pool ensures that closing the client closes its sockets.
  "grpc.use_local_subchannel_pool": 1,
  "grpc.enable_http_proxy": 0,
  // The statistics for gRPC's channelz service are not exposed, and collecting them slows down every call.
  "grpc.enable_channelz": 0,
  "grpc.service_config_disable_resolution": 1,
  callInvocationTransformer: repeatCancellation,
};

/**
 * Makes a call's `cancel()` reliable. If a call is cancelled within a few microtasks of its start, grpc-js reports the
 * cancellation but sends the call nevertheless. A watch would then stay on the server for as long as the connection.
 */
function repeatCancellation<Properties extends { readonly call: { cancel(): void } }>(
  properties: Properties,
): Properties {
  const cancel = properties.call.cancel.bind(properties.call);
  properties.call.cancel = () => {
    cancel();
    setImmediate(cancel);
  };
  return properties;
}

/**
 * Runs `start` without capturing stack traces. grpc-js captures one for every call in case the call fails, which is
 * expensive. The client never reports that trace.
 */
function withoutStackTraces<T>(start: () => T): T {
  const { stackTraceLimit } = Error;
  // Unlike an assignment, this does not throw with --frozen-intrinsics.
  Reflect.set(Error, "stackTraceLimit", 0);
  try {
    return start();
  } finally {
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
  }
}

const stillResolvingText = ", because the lookup of the host name has not finished";

const identity = (bytes: Buffer): Buffer => bytes;
const noBytes = Buffer.alloc(0);

/**
 * Minimum timeout for a connection attempt, in milliseconds, even if the call that started the attempt gives
 * up sooner. It is long because a server can be busy for seconds when many clients connect at once.
 */
const readyMsMin = 10_000;

/** Time without a successful call after which a timeout is attributed to the connection, in milliseconds. */
const stalledMsMin = 2_000;

/**
 * Converts a time of the client's clock to the wall-clock time that grpc-js expects. Convert as late as
 * possible, because the wall clock can be adjusted.
 */
function wallMs(clock: ClientClock, timeMs: number): number {
  return Date.now() + timeMs - clock.nowMs();
}

/**
 * One HTTP/2 channel to one server. It connects on first use, and reconnects when it is used after losing its
 * connection.
 */
export class Connection {
  readonly endpoint: Endpoint;
  readonly destination: Destination;
  /** The identity of the server as `EndpointCheck` has found it. It is forgotten when the channel disconnects. */
  identity: string | undefined;
  /** For each unary or server-streaming call in flight, a function that fails the call. */
  readonly #calls = new Set<(failure: CallFailure) => void>();
  /** For each open bidirectional call, a function that fails the call. */
  readonly #duplexCalls = new Set<(failure: CallFailure) => void>();
  readonly #clock: ClientClock;
  readonly #livenessProbe: LivenessProbe;
  readonly #readyMsMax: number;
  readonly #maxResponseBytes: number | undefined;
  readonly #receiveWindowBytes: number | undefined;
  readonly #onEvent: ((event: ConnectionEvent) => void) | undefined;
  #lastEvent: ConnectionEvent["type"] | undefined;
  #client: Client | undefined;
  /** The sockets of the current channel, including those that are still connecting. */
  #sockets = new Set<Socket>();
  /**
   * The error with which new calls fail once this connection has been closed or taken out of use. Undefined
   * until then.
   */
  #closed: CallFailure | undefined;
  /** Aborted when the current channel is closed. */
  #channelEnd: AbortController | undefined;
  /** Number of operations that are preparing a call on this connection. */
  #holds = 0;
  /** True if the client uses another connection for new work. This one closes as soon as nothing uses it. */
  #isDraining = false;
  /** The time of the first unary call that needs a leader since the last successful one. */
  #unansweredSinceMs: number | undefined;

  /**
   * Creates the connection without opening a socket.
   *
   * @param connectTimeoutMs - Maximum time that a call waits for the connection to be established.
   */
  constructor(
    destination: Destination,
    { clock, connectTimeoutMs, maxResponseBytes, receiveWindowBytes, onEvent }: ResolvedOptions,
  ) {
    this.endpoint = destination.endpoint;
    this.destination = destination;
    this.#clock = clock;
    this.#livenessProbe = new LivenessProbe(clock, this, () =>
      this.#disconnect(new CallFailure(grpcCode.unavailable, "the server stopped responding", true)),
    );
    this.#onEvent = onEvent;
    this.#maxResponseBytes = maxResponseBytes;
    this.#receiveWindowBytes = receiveWindowBytes;
    this.#readyMsMax = Math.max(readyMsMin, connectTimeoutMs);
  }

  /** True if a call is in flight. */
  get isBusy(): boolean {
    return this.#calls.size + this.#duplexCalls.size > 0;
  }

  /** True if a call is in flight or is being prepared. */
  get isInUse(): boolean {
    return this.#holds > 0 || this.isBusy;
  }

  /** True if no call that needs a leader has succeeded for so long that a short timeout does not explain it. */
  get isStalled(): boolean {
    return this.#clock.nowMs() - (this.#unansweredSinceMs ?? Number.POSITIVE_INFINITY) >= stalledMsMin;
  }

  /** Number of bytes received on the current sockets. */
  get bytesRead(): number {
    return bytesReadBy(this.#sockets);
  }

  /** The current sockets, including those that are still connecting. */
  get sockets(): Socket[] {
    return [...this.#sockets];
  }

  get isReady(): boolean {
    return this.#client?.getChannel().getConnectivityState(false) === connectivityState.READY;
  }

  /**
   * Waits until the gRPC channel has connected or has failed to connect. A failure is not thrown here,
   * because the next call on the channel reports it with its cause.
   *
   * @throws CallFailure if neither happens within `timeoutMs`, for example because packets are dropped, or if
   *   the connection has been closed or taken out of use.
   */
  async waitForConnect(timeoutMs: number): Promise<void> {
    const deadlineMs = this.#clock.nowMs() + timeoutMs;
    for (;;) {
      const channel = this.#open().getChannel();
      const state = channel.getConnectivityState(true);
      if (state === connectivityState.READY || state === connectivityState.TRANSIENT_FAILURE) return;
      const changed = await new Promise<boolean>((resolve) => {
        channel.watchConnectivityState(state, wallMs(this.#clock, deadlineMs), (error) =>
          resolve(error === undefined),
        );
      });
      // A timer can fire slightly early. The caller would then use the last moment before its deadline to send
      // a write to another member, and would never learn the outcome.
      if (!changed && this.#clock.nowMs() >= deadlineMs) {
        this.#report("unreachable");
        const cause = this.destination.addresses.isResolving ? stillResolvingText : "";
        const text = `no connection within ${Math.ceil(timeoutMs)} ms${cause}`;
        throw new CallFailure(grpcCode.unavailable, text, false);
      }
    }
  }

  /**
   * Makes a unary call and returns the encoded response.
   *
   * @param deadlineMs - Deadline as a time of the client's clock.
   * @throws CallFailure for any status other than OK.
   */
  async unary(
    path: string,
    request: Buffer,
    metadata: Metadata,
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<Reply> {
    if (signal?.aborted) throw abortedFailure(false);
    const client = this.#open();
    // A member that cannot commit still serves the other calls.
    const needsLeader = isLeaderRequiredBy(metadata);
    return new Promise((resolve, reject) => {
      const options = { deadline: wallMs(this.#clock, deadlineMs) };
      const end = (failure: CallFailure): void => {
        reject(failure);
        call.cancel();
      };
      const stopListening = onAbort(signal, () => end(abortedFailure(true)));
      let timelineId: string | undefined;
      const onResponse = (error: ServiceError | null, response?: Buffer): void => {
        this.#ended(end);
        stopListening();
        if (error) {
          reject(this.#toFailure(error));
          return;
        }
        if (needsLeader) {
          this.#unansweredSinceMs = undefined;
          this.destination.replacementCount = 0;
        }
        resolve({ bytes: response!, timelineId });
      };
      const call = withoutStackTraces(() =>
        client.makeUnaryRequest(path, identity, identity, request, metadata, options, onResponse),
      );
      call.on("metadata", (headers: Metadata) => {
        timelineId = timelineIn(headers);
      });
      this.#calls.add(end);
      if (needsLeader) this.#unansweredSinceMs ??= this.#clock.nowMs();
      this.#livenessProbe.start();
    });
  }

  duplex(path: string, metadata: Metadata, handlers: DuplexHandlers): DuplexCall {
    const call = this.#open().makeBidiStreamRequest(path, identity, identity, metadata);
    // grpc-js can emit both "error" and "end" for one call. Only the first of them is reported.
    const end = (failure: CallFailure): void => {
      if (!this.#duplexCalls.delete(end)) return;
      call.cancel();
      handlers.onEnd(failure);
      this.#closeIfDrained();
    };
    this.#duplexCalls.add(end);
    this.#livenessProbe.start();
    let timelineId: string | undefined;
    call.on("metadata", (headers: Metadata) => {
      timelineId = timelineIn(headers);
    });
    call.on("data", (message: Buffer) => {
      if (this.#duplexCalls.has(end)) handlers.onMessage(message, timelineId);
    });
    call.on("error", (error: ServiceError) => end(this.#toFailure(error)));
    call.on("end", () => end(new CallFailure(grpcCode.unavailable, "the server ended the stream", true)));
    return {
      send: (message) => call.write(message),
      setPaused: (isPaused) => (isPaused ? call.pause() : call.resume()),
      cancel: () => {
        this.#duplexCalls.delete(end);
        call.cancel();
        this.#closeIfDrained();
      },
    };
  }

  /** Starts a server-streaming call. */
  read(path: string, request: Buffer, metadata: Metadata): ReadCall {
    const call = this.#open().makeServerStreamRequest(path, identity, identity, request, metadata);
    const end = (failure: CallFailure): void => {
      call.destroy(failure);
      call.cancel();
    };
    this.#calls.add(end);
    this.#livenessProbe.start();
    call.on("close", () => this.#ended(end));
    return call;
  }

  /** Sends a health check and waits for any response, for at most `probeTimeoutMs`. */
  async probe(): Promise<void> {
    const deadline = Date.now() + probeTimeoutMs;
    const client = this.#client;
    await new Promise((resolve) => {
      if (client === undefined) resolve(undefined);
      else client.makeUnaryRequest(healthPath, identity, identity, noBytes, { deadline }, resolve);
    });
  }

  /** Closes an established channel that is not in use, so that the next call connects again. */
  disconnectIfIdle(): void {
    if (this.isReady && !this.isInUse)
      this.#disconnect(new CallFailure(grpcCode.unavailable, "the connection was replaced", false));
  }

  /** Fails all calls and closes the sockets. */
  close(): void {
    this.#closed = new CallFailure(grpcCode.canceled, closedText, false);
    this.#disconnect(new CallFailure(grpcCode.canceled, closedText, true));
  }

  /** Keeps a draining connection open until `release()` is called, so that a call can be prepared on it. */
  hold(): void {
    this.#holds += 1;
  }

  release(): void {
    this.#holds -= 1;
    this.#closeIfDrained();
  }

  /** Closes the connection once its calls and streams have ended. Call this when a new connection replaces it. */
  drain(): void {
    this.#report("disconnected");
    this.#isDraining = true;
    this.#closeIfDrained();
  }

  /**
   * Takes the connection out of use: rejects new calls and ends bidirectional streams. The sockets are closed
   * once the other calls in flight have finished.
   */
  retire(): void {
    const text = "the endpoint was removed from the client's endpoint list";
    this.#closed = new CallFailure(grpcCode.unavailable, text, false);
    for (const end of [...this.#duplexCalls]) end(new CallFailure(grpcCode.unavailable, text, true));
    this.#closeIfDrained();
  }

  #ended(end: (failure: CallFailure) => void): void {
    this.#calls.delete(end);
    this.#closeIfDrained();
  }

  #closeIfDrained(): void {
    if (this.#isDraining && !this.isInUse)
      this.#closed ??= new CallFailure(grpcCode.unavailable, "the connection was replaced", false);
    if (this.#closed && !this.isBusy && this.#client !== undefined) this.#disconnect(this.#closed);
  }

  #toFailure(error: ServiceError): CallFailure {
    const failure = toCallFailure(error);
    // grpc-js passes on only the text of a handshake's error.
    const { handshakeError } = this.destination.credentials;
    if (handshakeError instanceof CallFailure && failure.message.endsWith(handshakeError.message))
      return handshakeError.asNotSent();
    return failure;
  }

  /**
   * Returns the gRPC client, creating it if necessary.
   *
   * @throws CallFailure if the connection has been closed or taken out of use.
   */
  #open(): Client {
    if (this.#closed) throw this.#closed;
    if (this.#client !== undefined) return this.#client;
    const { addresses, credentials } = this.destination;
    this.#channelEnd = new AbortController();
    const dialOptions = toChannelOptions({
      clock: this.#clock,
      addresses,
      closed: this.#channelEnd.signal,
      sockets: this.#sockets,
      readyMsMax: this.#readyMsMax,
      onTimeout: () => this.#stopReconnecting(),
    });
    this.#client = new Client(addresses.target, credentials, {
      ...channelOptions,
      ...dialOptions,
      "grpc.max_receive_message_length": this.#maxResponseBytes ?? -1,
      ...(this.#receiveWindowBytes && { "grpc-node.flow_control_window": this.#receiveWindowBytes }),
    });
    this.#observe(this.#client);
    return this.#client;
  }

  /** Reports each change in the state of a gRPC channel until the channel is closed. */
  #observe(client: Client): void {
    if (client !== this.#client) return;
    const channel = client.getChannel();
    const state = channel.getConnectivityState(false);
    this.identity = undefined;
    this.destination.hasConnected ||= state === connectivityState.READY;
    this.#report(state === connectivityState.READY ? "connected" : "disconnected");
    if (state === connectivityState.TRANSIENT_FAILURE) this.#report("unreachable");
    channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, () => this.#observe(client));
  }

  /**
   * Passes a connection event to the application's `onEvent` listener and to the diagnostics channel. Skips a repeated event, and a
   * `disconnected` event that does not follow `connected`.
   */
  #report(type: ConnectionEvent["type"]): void {
    if (this.#closed || this.#isDraining || type === this.#lastEvent) return;
    if (type === "disconnected" && this.#lastEvent !== "connected") return;
    this.#lastEvent = type;
    // The listener runs later, so that it cannot disturb the connection by throwing or by closing the client.
    const event: ConnectionEvent = { type, endpoint: this.endpoint.name };
    if (connectionChannel.hasSubscribers) process.nextTick(() => connectionChannel.publish(event));
    if (this.#onEvent) process.nextTick(this.#onEvent, event);
  }

  /**
   * Stops the gRPC channel from reconnecting until the next call. Otherwise, endless attempts to reach an
   * unresponsive host would keep the process from exiting if the application never closes its client. Does
   * nothing if the channel is connected or has calls in flight.
   */
  #stopReconnecting(): void {
    const { isReady } = this;
    if (!isReady && !this.isBusy)
      this.#disconnect(new CallFailure(grpcCode.unavailable, "the connection attempt timed out", false));
  }

  /**
   * Fails all calls in flight and closes the gRPC channel. The next call opens a new channel, unless the
   * connection has been closed or taken out of use.
   */
  #disconnect(failure: CallFailure): void {
    const client = this.#client;
    const sockets = this.#sockets;
    this.#client = undefined;
    this.identity = undefined;
    this.#sockets = new Set();
    this.#unansweredSinceMs = undefined;
    this.#channelEnd?.abort();
    if (this.#closed) this.#livenessProbe.stop();
    this.#report("disconnected");
    for (const end of [...this.#calls, ...this.#duplexCalls]) end(failure);
    const close = (): void => {
      client?.close();
      // A graceful close would wait for the server, which may not be responding.
      for (const socket of sockets) socket.destroy();
    };
    close();
    // grpc-js delivers a resolved address one event-loop iteration later, even to a closed channel, which
    // then connects to it.
    setImmediate(close);
  }
}

/** A connection that has received this many bytes during a wait is considered to be delivering a large response. */
export const transferBytesMin = 16 * 1024;

/** Interval between checks for received bytes while a call is in flight, in milliseconds. */
const checkIntervalMs = 500;
/**
 * The client sends a test request to the server after this many consecutive periodic checks have found no new
 * bytes on the connection.
 */
const idleChecksMax = 3;
/**
 * How long the client waits for the response to a test request that checks whether the server is alive, in
 * milliseconds.
 */
const probeTimeoutMs = 2_000;

/** A connection that the client monitors to detect that the server has stopped responding. */
interface ProbeTarget {
  /** True if a call is in flight. */
  readonly isBusy: boolean;
  /** Number of bytes received from the server so far. */
  readonly bytesRead: number;
  /**
   * Sends a small request to test whether the server is alive. Resolves when the server responds, or after a
   * timeout.
   */
  probe(): Promise<void>;
}

/**
 * Detects a dead connection by sending a test request when the server has been silent for a while. This finds
 * a paused or partitioned server within the default call timeout of 5 s. HTTP/2 pings would be too slow,
 * because by default etcd allows at most one ping every 5 s.
 */
class LivenessProbe {
  readonly #clock: ClientClock;
  readonly #target: ProbeTarget;
  readonly #onUnresponsive: () => void;
  #isOn = false;
  #timer: Timer | undefined;
  #bytesSeen = 0;
  /**
   * Number of consecutive periodic checks that found no new bytes from the server. The count carries over
   * from one RPC to the next, so that a dead server is detected even if every RPC has a short timeout.
   */
  #idleChecks = 0;

  constructor(clock: ClientClock, target: ProbeTarget, onUnresponsive: () => void) {
    this.#clock = clock;
    this.#target = target;
    this.#onUnresponsive = onUnresponsive;
  }

  /**
   * Starts checking periodically that the server is alive. The checks continue as long as calls are in
   * flight.
   */
  start(): void {
    if (this.#isOn) return;
    this.#isOn = true;
    this.#scheduleCheck();
  }

  /** Cancels the next check. Call this when the connection is closed for good. */
  stop(): void {
    this.#timer?.cancel();
  }

  #scheduleCheck(): void {
    this.#timer = this.#clock.after(checkIntervalMs, () => void this.#check(), { isUnref: true });
  }

  async #check(): Promise<void> {
    if (this.#isIdle() && this.#idleChecks >= idleChecksMax && this.#target.isBusy) {
      await this.#target.probe();
      // After the event loop was blocked, timers run before I/O. Yield so that a response that has already
      // arrived is read first.
      await nextIteration();
      if (this.#isIdle()) this.#onUnresponsive();
    }
    this.#isOn = this.#target.isBusy;
    if (this.#isOn) this.#scheduleCheck();
  }

  /** Returns true if no bytes have arrived from the server since this method was last called. */
  #isIdle(): boolean {
    const { bytesRead } = this.#target;
    this.#idleChecks = bytesRead === this.#bytesSeen ? this.#idleChecks + 1 : 0;
    this.#bytesSeen = bytesRead;
    return this.#idleChecks > 0;
  }
}
