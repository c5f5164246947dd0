/**
 * Establishes the long-lived connection over which this member exchanges Raft messages with another member.
 */

import type { ClientRequest, OutgoingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import type { Clock, Timer } from "../../../lib/clock.ts";
import { guardConnection } from "../../../lib/exceptions/connection-boundary.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { Prng } from "../../../lib/prng.ts";
import { type Dialer, readErrorBody } from "../http/dialer.ts";
import { CHANNEL_HEADER, decodeHandshake, type Handshake, paths, STREAM_PROTOCOL } from "../http/headers.ts";
import type { PeerLimits } from "../limits.ts";
import type { Channel } from "../types.ts";
import type { UpgradedSocket } from "./connection.ts";

export interface StreamDialerOptions {
  readonly channel: Channel;
  /** Returns the peer's URLs in the order in which to try connecting to them. */
  readonly urls: () => readonly string[];
  readonly dialer: Dialer;
  readonly headers: () => OutgoingHttpHeaders;
  /**
   * Checks the handshake headers with which another member responded to a connection attempt. Returns the
   * reason for rejecting that member, or undefined if it is accepted.
   */
  readonly checkResponse: (url: string, handshake: Handshake, status: number) => string | undefined;
  readonly clock: Clock;
  readonly log: Logger;
  readonly prng: Prng;
  readonly limits: PeerLimits;
  readonly onConnected: (upgraded: UpgradedSocket) => void;
  readonly onFailed: (url: string, reason: string) => void;
  /**
   * Called when connections to all of a peer's URLs were refused, which suggests that the peer's process is
   * not running.
   */
  readonly onGone: () => void;
}

/**
 * Keeps trying to open one stream connection to a peer until it succeeds.
 *
 * If an attempt is still pending after `dialStaggerMs`, the peer's next URL is tried in parallel, so an
 * unresponsive URL does not hold up the others.
 */
export class StreamDialer {
  readonly #options: StreamDialerOptions;
  readonly #attempts = new Map<string, ClientRequest>();
  /** The peer's URLs at which the latest connection attempt failed with ECONNREFUSED. */
  readonly #refused = new Set<string>();
  #timer: Timer | undefined;
  #nextUrl = 0;
  /**
   * Counts failed attempts and closed connections, to compute the retry delay. The count restarts when a
   * connection that had received valid data closes.
   */
  #failures = 0;

  constructor(options: StreamDialerOptions) {
    this.#options = options;
  }

  start(): void {
    const { urls: currentUrls, clock, limits } = this.#options;
    const urls = currentUrls();
    this.#timer = clock.after(limits.dialStaggerMs, () => this.start());
    for (let tried = 0; tried < urls.length; tried++) {
      const url = urls[this.#nextUrl++ % urls.length] as string;
      if (this.#attempts.has(url)) continue;
      try {
        this.#attempt(url);
      } catch (error) {
        this.#failed(url, error as Error);
      }
      return;
    }
  }

  /**
   * Dials the peer again after the connection has closed. The retry delay returns to its minimum only if that
   * connection had received valid data.
   */
  restart(hasWorked: boolean): void {
    if (hasWorked) this.#failures = 0;
    this.#nextUrl = 0;
    this.#retryLater();
  }

  stop(): void {
    const requests = [...this.#attempts.values()];
    this.#timer?.cancel();
    this.#attempts.clear();
    this.#refused.clear();
    for (const request of requests) request.destroy();
  }

  /** Starts a connection attempt to one URL. Throws if the URL is invalid. */
  #attempt(url: string): void {
    const { dialer, channel, clock, limits, checkResponse, onConnected } = this.#options;
    const upgrade = { Connection: "Upgrade", Upgrade: STREAM_PROTOCOL, [CHANNEL_HEADER]: channel };
    const headers = { ...this.#options.headers(), ...upgrade };
    const request = dialer.request({ url, method: "GET", path: paths.stream, headers });
    const boundary = guardConnection(request, this.#options.log);
    this.#attempts.set(url, request);
    const timer = clock.after(limits.dialTimeoutMs, () =>
      request.destroy(new Error("timed out waiting for a response")),
    );
    /** Ends this connection attempt. Returns false if it had already ended or was cancelled. */
    const finish = (): boolean => {
      timer.cancel();
      return this.#attempts.get(url) === request && this.#attempts.delete(url);
    };
    const fail = (error: Error): void => void (finish() && this.#failed(url, error));
    request.on("error", fail);
    request.on("close", () => fail(new Error("the connection was closed")));
    request.on("response", (response) => {
      boundary.guard(response);
      const status = response.statusCode ?? 0;
      // A 101 response that Node did not treat as an upgrade must not admit the peer.
      if (status !== 101) checkResponse(url, decodeHandshake(response.headers), status);
      readErrorBody(response, (text) =>
        fail(new Error(`the peer responded with status ${status}${text === "" ? "" : `: ${text}`}`)),
      );
    });
    request.on("upgrade", (response, socket: Socket, head) => {
      socket.on("error", () => {});
      if (!finish()) return void socket.destroy();
      const handshake = decodeHandshake(response.headers);
      const reason = checkResponse(url, handshake, 101);
      if (reason === undefined) {
        this.stop();
        onConnected({ socket, head, channel, url, versionKnown: handshake.versionKnown });
      } else {
        socket.destroy();
        this.#failed(url, new Error(reason));
      }
    });
    request.end();
  }

  #failed(url: string, error: NodeJS.ErrnoException): void {
    const { urls, onFailed, onGone } = this.#options;
    this.#retryLater();
    onFailed(url, error.message);
    if (error.code === "ECONNREFUSED") this.#refused.add(url);
    else this.#refused.delete(url);
    if (urls().every((each) => this.#refused.has(each))) onGone();
  }

  /**
   * Schedules the next connection attempt. The peer's next URL is tried immediately; after all its URLs have
   * failed, there is an exponential backoff with jitter.
   */
  #retryLater(): void {
    const { clock, prng, limits, urls } = this.#options;
    const urlCount = Math.max(1, urls().length);
    const rounds = Math.floor(this.#failures / urlCount);
    const isRoundOver = ++this.#failures % urlCount === 0;
    const pauseMs = Math.min(limits.redialMsMax, limits.redialMsMin * 2 ** Math.min(rounds, 16));
    const delayMs = isRoundOver ? pauseMs / 2 + (prng.below(1_000) / 1_000) * (pauseMs / 2) : 0;
    this.#timer?.cancel();
    this.#timer = clock.after(delayMs, () => this.start());
  }
}
