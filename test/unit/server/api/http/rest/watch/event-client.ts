/** A client for Server-Sent Events that tests can pause and disconnect, and helpers that write to a node. */

import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { createParser } from "eventsource-parser";
import type { Clock } from "../../../../../../../src/lib/clock.ts";
import { until } from "../../../../../../support/harness/polling.ts";
import type { TestNode } from "../../../../../../support/test-node.ts";
import type { Json } from "../../../api-clients.ts";
import { putRequest, txnRequest } from "../../../requests.ts";

export interface ReceivedEvent {
  readonly event: string;
  readonly data: Json;
}

/** One connection to an event stream. */
export class EventClient {
  readonly response: IncomingMessage;
  readonly events: ReceivedEvent[] = [];
  /** The body so far. */
  text = "";
  isClosed = false;

  /**
   * Requests `path` with the Accept header of an EventSource.
   *
   * @param bytesMax - The connection is cut after this many bytes of the body.
   */
  static async open(
    port: number,
    path: string,
    headers: Record<string, string> = {},
    bytesMax = Number.POSITIVE_INFINITY,
  ): Promise<EventClient> {
    const options = { host: "127.0.0.1", port, path, agent: false };
    const request = get({ ...options, headers: { accept: "text/event-stream", ...headers } });
    const [response] = await once(request, "response");
    request.on("error", () => {});
    return new EventClient(response, bytesMax);
  }

  private constructor(response: IncomingMessage, bytesMax: number) {
    this.response = response;
    const parser = createParser({
      onEvent: ({ event = "", data }) => this.events.push({ event, data: JSON.parse(data) }),
    });
    const decoder = new TextDecoder();
    let bytesLeft = bytesMax;
    response.on("data", (chunk: Buffer) => {
      const text = decoder.decode(chunk.subarray(0, Math.max(0, bytesLeft)), { stream: true });
      this.text += text;
      parser.feed(text);
      bytesLeft -= chunk.length;
      if (bytesLeft <= 0) this.close();
    });
    response.on("error", () => {});
    response.once("close", () => {
      this.isClosed = true;
    });
  }

  /**
   * The last event id as the HTML standard defines it, or undefined if no block is complete. A first block without
   * an id clears it.
   */
  get lastEventId(): string | undefined {
    const end = this.text.lastIndexOf("\n\n");
    return end < 0 ? undefined : ([...this.text.slice(0, end).matchAll(/^id: (.*)$/gm)].at(-1)?.[1] ?? "");
  }

  /** The events so far, such as "ready 5", "put a" and "problem no-leader". */
  get summary(): string[] {
    return this.events.map(
      ({ event, data }) =>
        `${event} ${data["key"] ?? data["code"] ?? data["revision"] ?? data["compactRevision"]}`,
    );
  }

  /** Waits until `count` events have arrived in total. */
  async received(count: number): Promise<this> {
    await until(() => this.events.length >= count);
    return this;
  }

  async closed(): Promise<this> {
    await until(() => this.isClosed);
    return this;
  }

  close(): void {
    this.response.destroy();
  }
}

/** Writes `value` to all `keys` in one revision. */
export async function putAll(node: TestNode, keys: readonly string[], value = "v"): Promise<void> {
  const success = keys.map((key) => ({ case: "put" as const, request: putRequest(key, value) }));
  await node.proposer.propose({ kind: "txn", request: txnRequest({ success }) });
}

/** Stops `clock` from running periodic timers. Returns a function that runs each of them once. */
export function manualIntervals(clock: Clock): () => void {
  const callbacks = new Set<() => void>();
  clock.every = (_periodMs, fn) => {
    callbacks.add(fn);
    return { cancel: () => void callbacks.delete(fn) };
  };
  return () => {
    for (const fn of [...callbacks]) fn();
  };
}
