/** Opens and monitors the gRPC proxy's HTTP/2 connections to the members. */

import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type OutgoingHttpHeaders,
} from "node:http2";
import { TLSSocket } from "node:tls";
import type { Endpoint, TlsOptions } from "../../client/index.ts";
import { createDeferred } from "../../lib/async/deferred.ts";
import { SystemClock } from "../../lib/clock.ts";
import { currentBoundary } from "../../lib/exceptions/connection-boundary.ts";
import { trustAnchorOptions } from "../../lib/trust-anchors.ts";
import { admitConnection, closeRejectedConnections, type Trust } from "../../tls/index.ts";

const DIAL_TIMEOUT_MS = 2_000;
/**
 * Interval between a ping's acknowledgement and the next keepalive ping. Pings are sent only while calls are
 * in flight. By default, etcd closes a connection whose pings are repeatedly less than five seconds apart.
 * The extra second allows for network delay.
 */
const PING_MS = 6_000;
const PING_TIMEOUT_MS = 4_000;
/**
 * How long the proxy prefers other members for new connections after a connected member has proved unable to
 * serve calls, in milliseconds.
 */
const AVOIDED_MS = 10_000;
/**
 * How long the gRPC proxy tolerates a silent member, in milliseconds. If clients keep cancelling calls and
 * the member starts no response for this long, the proxy switches to another member, if there is one.
 */
const UNRESPONSIVE_TIMEOUT_MS = 2_000;
const WATCH_PATH = "/etcdserverpb.Watch/Watch";
const WINDOW_BYTES = 16 * 1_048_576;
const STREAM_WINDOW_BYTES = 1_048_576;
/**
 * Memory limit of an HTTP/2 session, in megabytes. Node's default is too low: it makes a session reject new
 * calls once a few thousand calls are open.
 */
export const SESSION_MEGABYTES_MAX = 1_000;

/** A connection to a member. */
export interface MemberConnection {
  request(headers: OutgoingHttpHeaders): ClientHttp2Stream;
  /** Resolves when the connection stops accepting new calls. Calls in flight may continue until it closes. */
  readonly draining: Promise<void>;
  readonly closed: Promise<void>;
  /**
   * Stops sending new calls over this connection, and closes it once the calls in flight finish. Used when
   * the member cannot serve requests. Watches are cancelled immediately, so that clients resume them on
   * another member.
   */
  drain(): void;
  /**
   * Records that a client cancelled a call before the member responded. If the member has been silent for too
   * long, the proxy stops using this connection. `startMs` is the `performance.now()` time at which the call
   * started.
   */
  recordCancellation(startMs: number): void;
  close(): void;
}

/**
 * Connects to the members behind the proxy in round-robin order. Members that were recently unable to serve
 * calls are tried last.
 */
export class ProxyUpstream {
  #tls: TlsOptions | undefined;
  readonly #trust: { readonly rules: object; material: Trust };
  #endpoints: readonly Endpoint[];
  #nextIndex = 0;
  /**
   * The endpoints that recently could not serve calls. The proxy prefers other endpoints until the
   * `performance.now()` time stored for each.
   */
  readonly #avoidedMs = new Map<Endpoint, number>();

  /**
   * Stores the member endpoints that the gRPC proxy can connect to. No connection is opened yet. The `tls`
   * settings apply to all endpoints that do not start with http:// or unix://.
   */
  constructor(endpoints: readonly Endpoint[], tls: TlsOptions | undefined) {
    this.#endpoints = endpoints;
    this.#tls = tls;
    this.#trust = { rules: {}, material: { ca: tls?.ca === undefined ? undefined : Buffer.from(tls.ca) } };
  }

  /** Replaces the endpoints for new connections. Existing connections are not affected. */
  setEndpoints(endpoints: readonly Endpoint[]): void {
    this.#endpoints = endpoints;
    this.#avoidedMs.clear();
  }

  /**
   * Uses `tls` for new connections to members, and closes the open connections whose certificates the new CA
   * rejects.
   */
  async setTls(tls: TlsOptions | undefined): Promise<void> {
    const previous = this.#trust.material;
    this.#tls = tls;
    this.#trust.material = { ca: tls?.ca === undefined ? undefined : Buffer.from(tls.ca) };
    await closeRejectedConnections(this.#trust, previous, new SystemClock());
  }

  /** True if the gRPC proxy has more than one member endpoint to choose from. */
  get hasAlternatives(): boolean {
    return this.#endpoints.length > 1;
  }

  /**
   * Connects to the next member that completes an HTTP/2 handshake. Rejects with the last error if none does.
   */
  async connect(): Promise<MemberConnection> {
    let failure = new Error("no endpoints are configured");
    for (const endpoint of this.#connectionOrder()) {
      try {
        const avoid = (): void => void this.#avoidedMs.set(endpoint, performance.now() + AVOIDED_MS);
        return wrapSession(await this.#dial(endpoint), avoid);
      } catch (error) {
        failure = error as Error;
      }
    }
    throw failure;
  }

  #connectionOrder(): Endpoint[] {
    const first = this.#nextIndex++ % Math.max(this.#endpoints.length, 1);
    const all = [...this.#endpoints.slice(first), ...this.#endpoints.slice(0, first)];
    const isAvoided = (endpoint: Endpoint): boolean =>
      (this.#avoidedMs.get(endpoint) ?? 0) > performance.now();
    return [...all.filter((each) => !isAvoided(each)), ...all.filter(isAvoided)];
  }

  #dial({ name, target, secure }: Endpoint): Promise<ClientHttp2Session> {
    const tls = secure === false ? undefined : (this.#tls ?? (secure === true ? {} : undefined));
    const scheme = tls === undefined ? "http" : "https";
    const path = /^unix:(.+)$/.exec(target)?.[1];
    const session = connect(`${scheme}://${path === undefined ? name : "localhost"}`, {
      settings: { initialWindowSize: STREAM_WINDOW_BYTES, enablePush: false },
      maxSessionMemory: SESSION_MEGABYTES_MAX,
      ...(path === undefined ? {} : { path }),
      ...(tls && {
        ...trustAnchorOptions(tls.ca),
        cert: tls.cert,
        key: tls.key,
        rejectUnauthorized: tls.insecureSkipVerify !== true,
      }),
    });
    // Each connection to a member serves one client, and belongs to that client's boundary.
    currentBoundary()?.guard(session);
    const handshakeTrust = this.#trust.material;
    session.once("connect", (_session, socket) => {
      if (!(socket instanceof TLSSocket) || socket.destroyed || tls?.insecureSkipVerify === true) return;
      const reason = admitConnection(socket, this.#trust, handshakeTrust);
      if (reason !== undefined) session.destroy(new Error(reason));
    });
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => session.destroy(new Error(`${name} did not respond`)), DIAL_TIMEOUT_MS);
      // After the handshake, this listener only prevents an unhandled session error; each call gets its own
      // error event.
      session.on("error", reject);
      // Wait for the server's SETTINGS frame, because the kernel accepts TCP connections even for a frozen
      // process.
      session.once("remoteSettings", () => {
        clearTimeout(timer);
        session.setLocalWindowSize(WINDOW_BYTES);
        resolve(session);
      });
      session.once("close", () => {
        clearTimeout(timer);
        reject(new Error(`${name} closed the connection`));
      });
    });
  }
}

/**
 * Wraps an HTTP/2 session to a member and tracks its calls. `onDrain` is called if the proxy stops using the
 * session because the member cannot serve requests.
 */
function wrapSession(session: ClientHttp2Session, onDrain: () => void): MemberConnection {
  const calls = new Set<ClientHttp2Stream>();
  const watches = new Set<ClientHttp2Stream>();
  startKeepalive(session, () => calls.size > 0);
  const closed = new Promise<void>((resolve) => session.once("close", resolve));
  const drainStarted = createDeferred<void>();
  session.once("goaway", () => drainStarted.resolve());
  /**
   * When the member apparently stopped responding: the start time of the first call that a client cancelled
   * without a response. It is cleared when the member sends the response headers of any call.
   */
  let silentSinceMs: number | undefined;
  const drain = (): void => {
    onDrain();
    drainStarted.resolve();
    session.close();
    for (const watch of watches) watch.close(constants.NGHTTP2_CANCEL);
  };
  return {
    closed,
    draining: Promise.race([closed, drainStarted.promise]),
    drain,
    recordCancellation: (startMs) => {
      silentSinceMs ??= startMs;
      if (performance.now() - silentSinceMs > UNRESPONSIVE_TIMEOUT_MS) drain();
    },
    request: (headers) => {
      const stream = session.request(headers, { endStream: false });
      const kinds = headers[":path"] === WATCH_PATH ? [calls, watches] : [calls];
      for (const kind of kinds) kind.add(stream);
      stream.once("response", () => (silentSinceMs = undefined));
      stream.once("close", () => {
        for (const kind of kinds) kind.delete(stream);
      });
      return stream;
    },
    close: () => session.destroy(),
  };
}

/** Sends keepalive pings while calls are in flight, and destroys the session if a ping times out. */
function startKeepalive(session: ClientHttp2Session, hasCalls: () => boolean): void {
  let timer: NodeJS.Timeout | undefined;
  const ping = (): void => {
    if (!hasCalls()) {
      timer = setTimeout(ping, PING_MS);
      return;
    }
    timer = setTimeout(() => session.destroy(), PING_TIMEOUT_MS);
    session.ping(() => {
      clearTimeout(timer);
      if (!session.destroyed) timer = setTimeout(ping, PING_MS);
    });
  };
  timer = setTimeout(ping, PING_MS);
  session.once("close", () => clearTimeout(timer));
}
