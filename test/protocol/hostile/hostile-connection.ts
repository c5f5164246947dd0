import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import {
  FrameReader,
  frame,
  frameFlag,
  frameType,
  http2Error,
  PREFACE,
  type ReceivedFrame,
  setting,
  settings,
  settingsAck,
} from "../http2-frames.ts";
import { TIMEOUT_MS, waitForEvent } from "../timeout.ts";

const DEFAULT_WINDOW = 65_535;

export interface ConnectOptions {
  readonly isTls?: boolean;
  /** Never reads the socket. */
  readonly neverReads?: boolean;
  /** Sends nothing automatically: no preface and no acknowledgements. */
  readonly isBare?: boolean;
  /** Does not acknowledge SETTINGS, so that the acknowledgement cannot interrupt a header block. */
  readonly skipsSettingsAck?: boolean;
  /** The SETTINGS that follow the preface. */
  readonly settings?: Buffer;
}

/**
 * An attacker's raw HTTP/2 connection. It sends arbitrary bytes and records the frames that the server
 * returns.
 */
export class HostileConnection {
  readonly socket: Socket;
  readonly frameCounts = new Map<number, number>();
  /** Number of RST_STREAM frames received, by error code. */
  readonly resets = new Map<number, number>();
  /** Number of calls that ended normally, with HEADERS and END_STREAM. */
  endedCalls = 0;
  receivedBytes = 0;
  /** Error codes of the GOAWAY frames received. A graceful one may precede an error. */
  readonly goawayCodes: number[] = [];
  /** Remaining send windows of the connection (index 0) and of stream 1. */
  readonly windows = [DEFAULT_WINDOW, DEFAULT_WINDOW];
  isClosed = false;
  readonly #reader = new FrameReader();
  readonly #options: ConnectOptions;
  readonly #changed = new Set<() => void>();

  private constructor(socket: Socket, options: ConnectOptions) {
    this.socket = socket;
    this.#options = options;
    socket.on("error", () => {}); // The "close" event follows and records the outcome.
    socket.on("close", () => {
      this.isClosed = true;
      this.#notify();
    });
    if (options.neverReads !== true) socket.on("data", (chunk: Buffer) => this.#onData(chunk));
  }

  static async open(port: number, options: ConnectOptions = {}): Promise<HostileConnection> {
    const socket =
      options.isTls === true
        ? connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false, ALPNProtocols: ["h2"] })
        : connect(port, "127.0.0.1");
    const connection = new HostileConnection(socket, options);
    const event = options.isTls === true ? "secureConnect" : "connect";
    await waitForEvent((done) => {
      socket.once(event, done);
      socket.once("close", done);
    });
    if (options.isBare !== true) {
      socket.write(Buffer.concat([PREFACE, options.settings ?? settings()]));
    }
    return connection;
  }

  send(...parts: readonly Buffer[]): void {
    if (!this.isClosed && this.socket.writable) this.socket.write(Buffer.concat(parts));
  }

  /**
   * Sends `chunkOf(0)`, `chunkOf(1)` and so on, as fast as the socket accepts them. Stops after `count`
   * chunks, after `limitMs`, or when the server closes. Returns the number of chunks written.
   */
  async flood(count: number, chunkOf: (index: number) => Buffer, limitMs: number): Promise<number> {
    const deadline = performance.now() + limitMs;
    let sent = 0;
    while (sent < count && !this.isClosed && this.socket.writable && performance.now() < deadline) {
      // Yield to the event loop periodically, so that the server's frames are read.
      if (sent % 16 === 0) await new Promise((resolve) => setImmediate(resolve));
      if (!this.socket.write(chunkOf(sent++))) {
        const left = Math.max(1, deadline - performance.now());
        let stop = (): void => {};
        await waitForEvent((done) => {
          this.socket.once("drain", done).once("close", done);
          stop = () => this.socket.off("drain", done).off("close", done);
        }, left);
        stop();
      }
    }
    return sent;
  }

  get #acksSettings(): boolean {
    return this.#options.isBare !== true && this.#options.skipsSettingsAck !== true;
  }

  /** Whether the server has sent GOAWAY with an error code or has closed the connection. */
  get isRejected(): boolean {
    return this.isClosed || this.goawayCodes.some((code) => code !== http2Error.noError);
  }

  until(isTrue: () => boolean, limitMs = TIMEOUT_MS): Promise<boolean> {
    if (isTrue()) return Promise.resolve(true);
    let listener: (() => void) | undefined;
    return waitForEvent((done) => {
      listener = () => isTrue() && done();
      this.#changed.add(listener);
    }, limitMs).finally(() => listener && this.#changed.delete(listener));
  }

  /** Throws unless the server rejects and closes the connection in time. */
  async expectClosed(limitMs = TIMEOUT_MS): Promise<string> {
    if (!(await this.until(() => this.isRejected, limitMs))) {
      throw new Error(`expected GOAWAY or a closed connection, but saw: ${this.seen()}`);
    }
    if (!(await this.until(() => this.isClosed, limitMs))) {
      throw new Error(`GOAWAY ${this.goawayCodes}, but the socket stays open`);
    }
    return this.seen();
  }

  /** Throws unless the connection is still served, which a PING verifies. */
  async expectServed(): Promise<string> {
    const before = this.frameCounts.get(frameType.ping) ?? 0;
    this.send(Buffer.from([0, 0, 8, frameType.ping, 0, 0, 0, 0, 0]), Buffer.alloc(8));
    const isAcknowledged = await this.until(() => (this.frameCounts.get(frameType.ping) ?? 0) > before);
    if (!isAcknowledged || this.isClosed)
      throw new Error(`the server did not acknowledge a PING: ${this.seen()}`);
    return this.seen();
  }

  /** Waits briefly so that the printed summary is complete. No assertion depends on this delay. */
  async settle(ms = 200): Promise<void> {
    await sleep(ms);
  }

  seen(): string {
    const parts: string[] = [];
    if (this.goawayCodes.length > 0) parts.push(`GOAWAY ${this.goawayCodes}`);
    for (const [code, count] of this.resets) parts.push(`${count} RST_STREAM ${code}`);
    if (this.endedCalls > 0) parts.push(`${this.endedCalls} calls completed`);
    parts.push(this.isClosed ? "closed" : "open");
    return parts.join(", ");
  }

  destroy(): void {
    this.socket.destroy();
  }

  #onData(chunk: Buffer): void {
    this.receivedBytes += chunk.length;
    for (const received of this.#reader.read(chunk)) this.#note(received);
    this.#notify();
  }

  #note({ type, flags, streamId, payload }: ReceivedFrame): void {
    this.frameCounts.set(type, (this.frameCounts.get(type) ?? 0) + 1);
    const isAck = (flags & frameFlag.ack) !== 0;
    switch (type) {
      case frameType.goaway:
        this.goawayCodes.push(payload.readUInt32BE(4));
        return;
      case frameType.rstStream: {
        const code = payload.readUInt32BE(0);
        this.resets.set(code, (this.resets.get(code) ?? 0) + 1);
        return;
      }
      case frameType.headers:
        if ((flags & frameFlag.endStream) !== 0) this.endedCalls++;
        return;
      case frameType.windowUpdate:
        if (streamId <= 1) this.windows[streamId] = (this.windows[streamId] ?? 0) + payload.readUInt32BE(0);
        return;
      case frameType.settings:
        if (isAck) return;
        for (let at = 0; at < payload.length; at += 6) {
          if (payload.readUInt16BE(at) === setting.initialWindowSize) {
            this.windows[1] = (this.windows[1] ?? 0) + payload.readUInt32BE(at + 2) - DEFAULT_WINDOW;
          }
        }
        if (this.#acksSettings) this.send(settingsAck);
        return;
      case frameType.ping:
        if (!isAck && this.#options.isBare !== true)
          this.send(frame(frameType.ping, frameFlag.ack, 0, payload));
    }
  }

  #notify(): void {
    for (const listener of this.#changed) listener();
  }
}
