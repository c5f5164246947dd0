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
import { trustAnchorOptions } from "../../lib/trust-anchors.ts";
import { admitConnection, closeRejectedConnections, type Trust } from "../../tls/index.ts";

const DIAL_TIMEOUT_MS = 2_000;
/**
 * A member that lives answers a ping at once. It is asked only while calls run, and so long after its last answer: etcd ends
 * connections whose pings come within five seconds, and one may be late on its way.
 */
const PING_MS = 6_000;
const PING_TIMEOUT_MS = 4_000;
/** A member that did not serve comes last for so long, when another one is chosen. */
const AVOIDED_MS = 10_000;
/** A member that stands still keeps its clients waiting while others would serve them. */
const PATIENCE_MS = 2_000;
const WATCH_PATH = "/etcdserverpb.Watch/Watch";
const WINDOW_BYTES = 16 * 1_048_576;
const STREAM_WINDOW_BYTES = 1_048_576;
/** Node's default would refuse calls from some thousands on. */
export const SESSION_MEGABYTES_MAX = 1_000;

/** A connection to a member. */
export interface MemberConnection {
  request(headers: OutgoingHttpHeaders): ClientHttp2Stream;
  /** Resolves when no further call may begin on it; calls that run may go on until it is closed. */
  readonly over: Promise<void>;
  readonly closed: Promise<void>;
  /**
   * No further call may begin on it, for its member does not serve; it closes with the last that runs. Watches end at once, to go
   * on elsewhere: they would be silent.
   */
  leave(): void;
  /** A call that began at `startMs`, by performance.now(), was given up before the member said a word. Leaves when that goes on. */
  givenUp(startMs: number): void;
  close(): void;
}

/** The members behind a proxy, in turn. */
export class ProxyUpstream {
  #tls: TlsOptions | undefined;
  readonly #trust: { readonly rules: object; material: Trust };
  #endpoints: readonly Endpoint[];
  #turn = 0;
  /** Until when, by performance.now(). */
  readonly #avoidedMs = new Map<Endpoint, number>();

  /** `tls`: for endpoints that are not marked http://. */
  constructor(endpoints: readonly Endpoint[], tls: TlsOptions | undefined) {
    this.#endpoints = endpoints;
    this.#tls = tls;
    this.#trust = { rules: {}, material: { ca: tls?.ca } };
  }

  /** Calls that run go on where they are. */
  setEndpoints(endpoints: readonly Endpoint[]): void {
    this.#endpoints = endpoints;
    this.#avoidedMs.clear();
  }

  /** Uses `tls` for new connections, and closes the open ones that its CA rejects. */
  async setTls(tls: TlsOptions | undefined): Promise<void> {
    const previous = this.#trust.material;
    this.#tls = tls;
    this.#trust.material = { ca: tls?.ca };
    await closeRejectedConnections(this.#trust, previous, new SystemClock());
  }

  /** There is another member for who leaves one. */
  get hasChoice(): boolean {
    return this.#endpoints.length > 1;
  }

  /** To the next member that speaks HTTP/2. Rejects with the last error when none does. */
  async connect(): Promise<MemberConnection> {
    let failure = new Error("no endpoint is named");
    for (const endpoint of this.#inTurn()) {
      try {
        const avoid = (): void => void this.#avoidedMs.set(endpoint, performance.now() + AVOIDED_MS);
        return connectionOn(await this.#dial(endpoint), avoid);
      } catch (error) {
        failure = error as Error;
      }
    }
    throw failure;
  }

  #inTurn(): Endpoint[] {
    const first = this.#turn++ % Math.max(this.#endpoints.length, 1);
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
        ...{ cert: tls.cert, key: tls.key },
        rejectUnauthorized: tls.insecureSkipVerify !== true,
      }),
    });
    const handshakeTrust = this.#trust.material;
    session.once("connect", (_session, socket) => {
      if (!(socket instanceof TLSSocket) || socket.destroyed || tls?.insecureSkipVerify === true) return;
      const reason = admitConnection(socket, this.#trust, handshakeTrust);
      if (reason !== undefined) session.destroy(new Error(reason));
    });
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => session.destroy(new Error(`${name} does not answer`)), DIAL_TIMEOUT_MS);
      // The calls on it hear of it themselves.
      session.on("error", reject);
      // The system takes connections for a process that stands still; its settings come from the process.
      session.once("remoteSettings", () => {
        clearTimeout(timer);
        session.setLocalWindowSize(WINDOW_BYTES);
        resolve(session);
      });
      session.once("close", () => {
        clearTimeout(timer);
        reject(new Error(`${name} has closed the connection`));
      });
    });
  }
}

/** `onLeft`: its member does not serve. */
function connectionOn(session: ClientHttp2Session, onLeft: () => void): MemberConnection {
  const calls = new Set<ClientHttp2Stream>();
  const watches = new Set<ClientHttp2Stream>();
  stayAwake(session, () => calls.size > 0);
  const closed = new Promise<void>((resolve) => session.once("close", resolve));
  const left = createDeferred<void>();
  session.once("goaway", () => left.resolve());
  /** The start of the first call that was given up since the member last said something. */
  let silentSinceMs: number | undefined;
  const leave = (): void => {
    onLeft();
    left.resolve();
    session.close();
    for (const watch of watches) watch.close(constants.NGHTTP2_CANCEL);
  };
  return {
    ...{ closed, over: Promise.race([closed, left.promise]) },
    leave,
    givenUp: (startMs) => {
      silentSinceMs ??= startMs;
      if (performance.now() - silentSinceMs > PATIENCE_MS) leave();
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

/** Destroys a session whose member is silent while calls run. */
function stayAwake(session: ClientHttp2Session, isCalled: () => boolean): void {
  let timer: NodeJS.Timeout | undefined;
  const ping = (): void => {
    if (!isCalled()) {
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
