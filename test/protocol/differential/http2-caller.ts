import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
} from "node:http2";
import { SYNTHETIC } from "../synthetic-methods.ts";
import { HANDLER_TIMEOUT_MS, TIMEOUT_MS, waitForEvent } from "../timeout.ts";
import type { RawPlan, Step } from "./call-plan.ts";
import { CALL_ID, type CallRecord, type CallRecords, describeMessage } from "./call-records.ts";
import { decodedText, handlerOutcome, type Outcome } from "./outcome.ts";
import { grpcHeaders } from "./plan-parts.ts";

const emptyMessage = Buffer.alloc(5);
const SHARED_SESSIONS = 3;

/** Executes call plans with a plain HTTP/2 client, which can observe every part of the response. */
export class Http2Caller {
  readonly #origin: string;
  readonly #records: CallRecords;
  readonly #shared: (ClientHttp2Session | undefined)[] = Array.from({ length: SHARED_SESSIONS });
  #nextSession = 0;

  constructor(port: number, records: CallRecords) {
    this.#origin = `http://127.0.0.1:${port}`;
    this.#records = records;
  }

  close(): void {
    for (const session of this.#shared) session?.destroy();
  }

  async call(plan: RawPlan, id: string): Promise<Outcome> {
    const session = plan.needsOwnConnection ? this.#connect() : this.#sharedSession();
    try {
      return await new Http2Call(plan, id, session, this.#records).outcome();
    } finally {
      if (plan.needsOwnConnection) session.destroy();
    }
  }

  #sharedSession(): ClientHttp2Session {
    const slot = this.#nextSession++ % SHARED_SESSIONS;
    const session = this.#shared[slot];
    if (session !== undefined && !session.closed && !session.destroyed) return session;
    const fresh = this.#connect();
    this.#shared[slot] = fresh;
    return fresh;
  }

  #connect(): ClientHttp2Session {
    const session = connect(this.#origin);
    session.setMaxListeners(0);
    session.on("error", () => {}); // Each call sees the error as its own stream closing.
    return session;
  }
}

class Http2Call {
  readonly #plan: RawPlan;
  readonly #id: string;
  readonly #session: ClientHttp2Session;
  readonly #records: CallRecords;
  readonly #caller: Record<string, unknown> = {};
  readonly #messages: string[] = [];
  readonly #timedOut: string[] = [];
  readonly #changed = new Set<() => void>();
  #unread: Buffer = Buffer.alloc(0);
  /**
   * Number of messages that a step has waited for. Only these are deterministic if the call is reset later.
   */
  #awaited = 0;
  #isClosed = false;
  #isResponseEnded = false;
  #hasReset = false;
  #stream: ClientHttp2Stream | undefined;

  constructor(plan: RawPlan, id: string, session: ClientHttp2Session, records: CallRecords) {
    this.#plan = plan;
    this.#id = id;
    this.#session = session;
    this.#records = records;
  }

  async outcome(): Promise<Outcome> {
    const stream = this.#open();
    if (stream !== undefined) {
      for (const step of this.#plan.steps) {
        if (this.#isClosed) break;
        await this.#runStep(step, stream);
      }
      await this.#end(stream);
    }
    return { caller: this.#seen(), handler: await this.#handler() };
  }

  #open(): ClientHttp2Stream | undefined {
    const { path, headers, steps } = this.#plan;
    const endStream = steps.length === 0;
    const all: OutgoingHttpHeaders = { ":method": "POST", ":path": path, [CALL_ID]: this.#id };
    for (const [name, value] of Object.entries(headers)) {
      all[name] = typeof value === "string" ? value : [...value];
    }
    let stream: ClientHttp2Stream;
    try {
      stream = this.#session.request(all, { endStream });
    } catch (error) {
      this.#caller["rejectedByClient"] = String(error);
      return undefined;
    }
    this.#stream = stream;
    stream.on("error", () => {}); // The reset code is recorded instead.
    stream.on("response", (response, flags) => {
      this.#caller["status"] = response[":status"];
      this.#caller["contentType"] = response["content-type"];
      this.#note("headers", response);
      if ((flags & 1) !== 0) this.#caller["isTrailersOnly"] = true;
    });
    stream.on("trailers", (trailers) => this.#note("trailers", trailers));
    stream.on("end", () => {
      this.#isResponseEnded = true;
      this.#notify();
    });
    stream.on("close", () => {
      this.#isClosed = true;
      this.#notify();
    });
    if (steps.every((step) => step.do !== "read")) this.#read(stream);
    return stream;
  }

  #read(stream: ClientHttp2Stream): void {
    stream.on("data", (chunk: Buffer) => {
      this.#unread = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk]);
      while (this.#unread.length >= 5) {
        const length = this.#unread.readUInt32BE(1);
        if (this.#unread.length < 5 + length) break;
        const message = this.#unread.subarray(5, 5 + length);
        const content = this.#plan.isTimeDependent ? `${length} bytes` : describeMessage(message);
        this.#messages.push(`${this.#unread[0]} ${content}`);
        this.#unread = this.#unread.subarray(5 + length);
      }
      this.#notify();
    });
  }

  async #runStep(step: Step, stream: ClientHttp2Stream): Promise<void> {
    switch (step.do) {
      case "send":
        for (const piece of step.pieces) stream.write(piece);
        return;
      case "finish":
        if (step.bytes === undefined) stream.end();
        else stream.end(step.bytes);
        return;
      case "reset":
        this.#hasReset = true;
        stream.close(step.code);
        return;
      case "read":
        this.#read(stream);
        return;
      case "await messages":
        this.#awaited = Math.max(this.#awaited, step.count);
        return this.#until(
          `${step.count} messages`,
          () => this.#isResponseEnded || this.#messages.length >= step.count,
        );
      case "side call":
        if ((await this.#callSeparately(step.path, step.body)) !== "0") return;
        return this.#runStep({ do: "await messages", count: step.count }, stream);
      case "await event": {
        const isNoted = (record: CallRecord | undefined): boolean =>
          record?.events.some((event) => event.startsWith(step.starts)) === true;
        this.#records.onOpen(this.#id, () => {
          this.#records.get(this.#id)?.onNote(() => this.#notify());
          this.#notify();
        });
        return this.#until(step.starts, () => this.#isResponseEnded || isNoted(this.#records.get(this.#id)));
      }
    }
  }

  /**
   * Waits for the stream to close. If the request is still open, records whether the server closes the
   * stream, then cancels it.
   */
  async #end(stream: ClientHttp2Stream): Promise<void> {
    await this.#until("the end", () => this.#isResponseEnded);
    if (this.#isClosed) return;
    if (this.#isResponseEnded && !stream.writableEnded && !this.#hasReset) {
      await this.#fence();
      this.#caller["isClosedByServer"] = this.#isClosed;
      stream.close(8);
    } else if (!this.#isResponseEnded) stream.close(8);
    await this.#until("the close", () => this.#isClosed);
  }

  #seen(): Record<string, unknown> {
    // Whether a response arrives before a cancellation depends on timing.
    if (this.#hasReset) return { messages: this.#messages.slice(0, this.#awaited), timedOut: this.#timedOut };
    return {
      ...this.#caller,
      messages: this.#messages,
      ...(this.#unread.length > 0 ? { halfMessage: this.#unread.toString("hex", 0, 32) } : {}),
      ...(this.#stream === undefined || this.#caller["isClosedByServer"] === false
        ? {}
        : { resetCode: this.#stream.rstCode }),
      timedOut: this.#timedOut,
    };
  }

  /**
   * Returns what the handler observed, once it has ended. A later call on the same connection confirms that a
   * handler was never called.
   */
  async #handler(): Promise<Outcome["handler"]> {
    if (this.#records.get(this.#id) === undefined) await this.#fence();
    const record = this.#records.get(this.#id);
    if (record !== undefined && !record.isOver) {
      await waitForEvent((done) => record.onNote(() => record.isOver && done()), HANDLER_TIMEOUT_MS);
    }
    const outcome = handlerOutcome(this.#plan, record);
    this.#records.forget(this.#id);
    return outcome;
  }

  /**
   * Makes a complete call on the same connection. When it returns, the server has processed everything that
   * was sent earlier.
   */
  async #fence(): Promise<void> {
    await this.#callSeparately(`${SYNTHETIC}/EchoLater`, emptyMessage);
  }

  /** Makes a unary call on the same connection and returns its `grpc-status`. */
  async #callSeparately(path: string, body: Buffer): Promise<unknown> {
    let status: unknown;
    const came = await waitForEvent((done) => {
      if (this.#session.closed || this.#session.destroyed) return done();
      const stream = this.#session.request({ ":method": "POST", ":path": path, ...grpcHeaders });
      const note = (fields: IncomingHttpHeaders): void => {
        status = fields["grpc-status"] ?? status;
      };
      stream.on("response", note);
      stream.on("trailers", note);
      stream.on("error", () => {});
      stream.on("close", done);
      stream.resume();
      stream.end(body);
    });
    if (!came) this.#timedOut.push(`timed out waiting for the separate call to ${path}`);
    return status;
  }

  #note(part: "headers" | "trailers", fields: IncomingHttpHeaders): void {
    const rest: string[] = [];
    for (const [name, value] of Object.entries(fields)) {
      if (name === "grpc-status") this.#caller["grpcStatus"] = value;
      else if (name === "grpc-message") this.#caller["grpcMessage"] = decodedText(value);
      else if (![":status", "content-type", "date"].includes(name)) rest.push(`${name}: ${value}`);
    }
    if (rest.length > 0) this.#caller[part] = rest.sort();
  }

  #notify(): void {
    for (const listener of this.#changed) listener();
  }

  async #until(what: string, isTrue: () => boolean): Promise<void> {
    const isDone = (): boolean => this.#isClosed || isTrue();
    if (isDone()) return;
    let listener: (() => void) | undefined;
    const came = await waitForEvent((done) => {
      listener = () => isDone() && done();
      this.#changed.add(listener);
    }, TIMEOUT_MS);
    if (listener !== undefined) this.#changed.delete(listener);
    if (!came) this.#timedOut.push(`timed out waiting for ${what}`);
  }
}
