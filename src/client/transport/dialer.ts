/**
 * Patches how grpc-js opens sockets, to add parallel attempts and a timeout, and to give the client access to its
 * sockets. The patch affects only the gRPC channels that opt in through a channel option.
 */

import { connect, type NetConnectOpts, type Socket } from "node:net";
import type { ChannelOptions } from "@grpc/grpc-js";
import { Http2SubchannelConnector } from "@grpc/grpc-js/build/src/transport.js";
import type { ClientClock, Timer } from "../clock.ts";
import { onAbort } from "./abort.ts";
import type { AddressList } from "./address-list.ts";

/**
 * The private methods of grpc-js that open connections. The grpc-js version is pinned in package.json,
 * because private methods can change in any release.
 */
interface Connector {
  readonly channelTarget: ConstructorParameters<typeof Http2SubchannelConnector>[0];
  /** Resolves when the HTTP/2 session is established. */
  connect(address: NetConnectOpts, secureConnector: unknown, options: ChannelOptions): Promise<unknown>;
  tcpConnect(address: NetConnectOpts, options: ChannelOptions): Promise<Socket>;
}

/** Settings that apply whenever a gRPC channel of the client tries to connect to a server. */
export interface DialSettings {
  readonly clock: ClientClock;
  readonly addresses: AddressList;
  /** A signal that is aborted when the gRPC channel is closed. */
  readonly closed: AbortSignal;
  /**
   * The sockets of the gRPC channel. A socket is added when it starts connecting and removed when it closes.
   */
  readonly sockets: Set<Socket>;
  /** Maximum time to establish the TCP connection and the HTTP/2 session, in milliseconds. */
  readonly readyMsMax: number;
  /**
   * Called when a connection attempt has timed out. grpc-js then starts another attempt immediately, unless
   * the channel has been closed.
   */
  onTimeout(): void;
}

const dialSettingsOption = "metastore.dialling";
const connector = Http2SubchannelConnector.prototype as unknown as Connector;
const { connect: makeReady, tcpConnect } = connector;

/** Time after which another address of the host is tried in parallel, in milliseconds, as in RFC 8305. */
const nextAddressDelayMs = 250;
/**
 * Successive times after which an address is tried again in parallel, in milliseconds. A load balancer may have passed
 * the earlier attempt to a member that is paused. The times grow, because the server may also be overloaded.
 */
const sameAddressDelaysMs = [1_000, 1_000, 2_000, 4_000];
const parallelAttemptsMax = 5;

connector.connect = function (address, secureConnector, options) {
  const settings: DialSettings | undefined = options[dialSettingsOption];
  if (settings === undefined) return makeReady.call(this, address, secureConnector, options);
  // A connector of grpc-js can track only one attempt at a time.
  return firstSession(address, settings, (resolved) =>
    makeReady.call(new Http2SubchannelConnector(this.channelTarget), resolved, secureConnector, options),
  );
};

/**
 * Starts connection attempts until one of them establishes an HTTP/2 session, and then aborts the others. Rejects
 * if every address has failed and no attempt is pending, or after `readyMsMax`.
 */
function firstSession(
  address: NetConnectOpts,
  { clock, addresses, closed, sockets, readyMsMax, onTimeout }: DialSettings,
  open: (resolved: NetConnectOpts) => Promise<unknown>,
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    if (closed.aborted) throw closed.reason;
    const pending = new Set<AbortController>();
    const tried = new Set<string>();
    let nextTimer: Timer | undefined;
    let failure: unknown;
    const finish = (): void => {
      limit.cancel();
      nextTimer?.cancel();
      stopListening();
      for (const attempt of pending) attempt.abort();
    };
    const fail = (error: unknown): void => {
      finish();
      reject(error);
    };
    const onLimit = (): void => {
      fail(new Error(`no connection within ${readyMsMax} ms`));
      onTimeout();
    };
    const start = async (): Promise<void> => {
      if (pending.size >= parallelAttemptsMax) {
        // The first attempt is kept, because the link may only be slow.
        const [, second] = pending;
        pending.delete(second!);
        second!.abort();
      }
      const attempt = new AbortController();
      const { signal } = attempt;
      pending.add(attempt);
      try {
        const resolved = await addresses.next(address, tried);
        if (signal.aborted) return;
        const sameAddressDelayMs = sameAddressDelaysMs[addresses.silenceCount] ?? sameAddressDelaysMs.at(-1)!;
        const isNextAddressDue = addresses.hasOtherThan(tried);
        const onSilence = (): void => {
          if (!isNextAddressDue) addresses.silenceCount += 1;
          void start();
        };
        nextTimer?.cancel();
        const delayMs = isNextAddressDue ? nextAddressDelayMs : sameAddressDelayMs;
        nextTimer = afterSilence(clock, delayMs, () => bytesReadBy(sockets), onSilence);
        const session = await open({ ...resolved, signal });
        if (signal.aborted) return;
        pending.delete(attempt);
        finish();
        addresses.silenceCount = 0;
        if ("host" in resolved) addresses.markUsed(resolved.host!);
        resolve(session);
      } catch (error) {
        if (signal.aborted) return;
        pending.delete(attempt);
        // A failed handshake says more than another address at which nothing listens.
        if (failure === undefined || (error as NodeJS.ErrnoException)?.syscall !== "connect") failure = error;
        if (addresses.hasOtherThan(tried)) void start();
        else if (pending.size === 0) fail(failure);
      }
    };
    const limit = clock.after(readyMsMax, onLimit, { isUnref: true });
    const stopListening = onAbort(closed, () => fail(closed.reason));
    void start();
  });
}

export function bytesReadBy(sockets: Iterable<Socket>): number {
  return [...sockets].reduce((sum, socket) => sum + socket.bytesRead, 0);
}

/**
 * Calls `action` after the first period of `delayMs` in which no bytes have arrived. A handshake that makes progress
 * is only slow, and parallel handshakes would add to the load that delays it.
 */
export function afterSilence(
  clock: ClientClock,
  delayMs: number,
  bytesRead: () => number,
  action: () => void,
): Timer {
  let timer: Timer;
  const wait = (): void => {
    const before = bytesRead();
    timer = clock.after(delayMs, () => (bytesRead() > before ? wait() : action()), { isUnref: true });
  };
  wait();
  return { cancel: () => timer.cancel() };
}

/**
 * Tracks sockets from their creation. grpc-js does not expose a socket that is still connecting, and does not
 * close it with its channel.
 */
connector.tcpConnect = function (address, options) {
  const settings: DialSettings | undefined = options[dialSettingsOption];
  return settings === undefined ? tcpConnect.call(this, address, options) : dial(address, settings.sockets);
};

function dial(address: NetConnectOpts, sockets: Set<Socket>): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(address, () => resolve(socket));
    sockets.add(socket);
    socket.once("error", reject);
    socket.once("close", () => {
      sockets.delete(socket);
      reject(new Error("the socket was closed"));
    });
  });
}

/** Wraps the client's connection settings, such as the connect timeout, in a grpc-js channel option. */
export function toChannelOptions(settings: DialSettings): ChannelOptions {
  return { [dialSettingsOption]: settings };
}
