/** The key-value workload of the simulation, and helpers that record operations for the history checkers. */

import { EMPTY, fromUtf8 } from "../../../src/lib/bytes.ts";
import { authorKind, type Origin } from "../../../src/server/state/index.ts";
import type {
  KeyValueSeen,
  ModelRequest,
  ModelResponse,
  Operation,
  SerializableRead,
  WriteOrRead,
} from "../../support/checkers/index.ts";
import type { VirtualTime } from "../environment/virtual-time.ts";
import type { FullMember } from "../members/full-member.ts";
import type { ClientSide } from "../members/seams.ts";
import type { Random } from "../random.ts";
import { hashValue } from "../random.ts";
import type { CallOutcome, ClientTransport } from "./client-transport.ts";
import { keyValueSeen, leaseId, rangeRequest, txnRequest, txnResponse } from "./requests.ts";

export const CALL_TIMEOUT_MS = 9_000;
const LARGE_KEYS = 30;
/** How far back a historical read goes. After a recovery, nearly all lower revisions have never existed. */
const OLD_REVISIONS = 500;

/** The history that the clients observed, as input for the checkers. */
export interface Recorder {
  readonly operations: Operation[];
  readonly serializable: SerializableRead[];
}

/** Executes a request on a member and returns the response in the checkers' format. */
export async function perform(node: ClientSide, request: ModelRequest): Promise<ModelResponse> {
  switch (request.kind) {
    case "range": {
      await node.reads.waitForReadIndex();
      const result = node.kv.range(rangeRequest(request.key, request.rangeEnd, request.revision));
      const response = result instanceof Promise ? await result : result;
      return { kind: "range", revision: response.header?.revision ?? 0, kvs: response.kvs.map(keyValueSeen) };
    }
    case "txn": {
      const command = { kind: "txn", request: txnRequest(request) } as const;
      const origin = originOf(request);
      return txnResponse(
        await node.proposer.submitCommand<"txn">(command, undefined, undefined, false, origin).promise(),
      );
    }
    case "leaseGrant": {
      const { header } = await node.leases.grant(leaseId(request.lease), request.ttlSeconds);
      return { kind: "done", revision: header?.revision ?? 0 };
    }
    case "leaseRevoke": {
      const { header } = await node.proposer.propose<"leaseRevoke">({
        kind: "leaseRevoke",
        request: { id: leaseId(request.lease) },
      });
      return { kind: "done", revision: header?.revision ?? 0 };
    }
    case "compaction": {
      const { header } = await node.proposer.propose<"compaction">({
        kind: "compaction",
        request: { revision: request.revision, physical: false },
      });
      return { kind: "done", revision: header?.revision ?? 0 };
    }
  }
}

/** Returns one of a few authors, sometimes with a note, so that the invariants compare varied stamps. */
function originOf(request: ModelRequest): Origin {
  const hash = hashValue(request) >>> 0;
  const note = hash % 3 === 0 ? fromUtf8(`note ${hash}`) : EMPTY;
  return { authorKind: authorKind.address, author: fromUtf8(`10.0.0.${hash % 4}`), note };
}

interface RecordedContext {
  readonly transport: ClientTransport;
  readonly time: VirtualTime;
  readonly recorder: Recorder;
}

/** Executes one operation on a random serving member and records it in the history. */
export async function recorded(
  context: RecordedContext,
  client: number,
  random: Random,
  request: ModelRequest,
  performed: typeof perform = perform,
): Promise<ModelResponse | undefined> {
  const member = context.transport.pick(random);
  return member && (await recordedAt(context, member, client, request, performed));
}

/** Executes one operation on the given member and records it in the history. */
export async function recordedAt(
  { transport, time, recorder }: RecordedContext,
  member: FullMember,
  client: number,
  request: ModelRequest,
  performed: typeof perform = perform,
): Promise<ModelResponse | undefined> {
  const callMs = time.nowMs;
  const outcome = await transport.call(member, (node) => performed(node, request), CALL_TIMEOUT_MS);
  const response = responseOf(outcome);
  if (outcome.kind === "failed") return undefined;
  const returnMs = response === undefined ? Number.POSITIVE_INFINITY : time.nowMs;
  recorder.operations.push({ client, callMs, returnMs, request, response });
  return response;
}

function responseOf(outcome: CallOutcome<ModelResponse>): ModelResponse | undefined {
  if (outcome.kind === "completed") return outcome.value;
  return outcome.kind === "rejected" ? { kind: "rejected", error: outcome.error.message } : undefined;
}

/**
 * A client that runs random operations sequentially. It uses few keys, to cause conflicts, and writes unique
 * values.
 */
export class KvClient {
  readonly #id: number;
  readonly #context: {
    readonly transport: ClientTransport;
    readonly time: VirtualTime;
    readonly recorder: Recorder;
  };
  readonly #random: Random;
  readonly #keys: readonly string[];
  readonly #thinkMs: number;
  readonly #isOver: () => boolean;
  #values = 0;
  #revisionSeen = 1;
  readonly #seen = new Map<string, KeyValueSeen>();

  constructor(options: {
    readonly id: number;
    readonly transport: ClientTransport;
    readonly time: VirtualTime;
    readonly recorder: Recorder;
    readonly random: Random;
    readonly keys: number;
    readonly thinkMs: number;
    readonly isOver: () => boolean;
  }) {
    this.#id = options.id;
    this.#context = options;
    this.#random = options.random;
    this.#keys = Array.from({ length: options.keys }, (_, i) => `k${i}`);
    this.#thinkMs = options.thinkMs;
    this.#isOver = options.isOver;
  }

  async run(): Promise<void> {
    while (!this.#isOver()) {
      await this.#context.transport.sleep(this.#random.around(this.#thinkMs));
      if (this.#isOver()) return;
      if (this.#random.chance(0.1)) await this.#readSerializable();
      else if (this.#random.chance(0.003)) await this.#compactAfterLargeWrites();
      else await this.#send(this.#draw());
    }
  }

  async #send(request: ModelRequest): Promise<void> {
    this.#learn(await recorded(this.#context, this.#id, this.#random, request));
  }

  /** Compacts while watchers still wait to read large writes from the history. Independent draws almost never come that close together. */
  async #compactAfterLargeWrites(): Promise<void> {
    for (let count = 0; count < 3; count++) {
      await this.#send(this.#drawLarge());
      if (this.#isOver()) return;
    }
    await this.#send({ kind: "compaction", revision: this.#revisionSeen });
  }

  /** Performs a serializable read, which returns the member's local state without contacting a quorum. */
  async #readSerializable(): Promise<void> {
    const { transport, time, recorder } = this.#context;
    const member = transport.pick(this.#random);
    if (member === undefined) return;
    const callMs = time.nowMs;
    const work = async (node: ClientSide) =>
      node.kv.range({ ...rangeRequest("k", "l", 0), serializable: true });
    const outcome = await transport.call(member, work, CALL_TIMEOUT_MS);
    if (outcome.kind !== "completed") return;
    const { header, kvs } = outcome.value;
    recorder.serializable.push({
      client: this.#id,
      callMs,
      returnMs: time.nowMs,
      key: "k",
      rangeEnd: "l",
      revision: header?.revision ?? 0,
      kvs: kvs.map(keyValueSeen),
    });
  }

  #learn(response: ModelResponse | undefined): void {
    if (response === undefined || response.kind === "rejected") return;
    this.#revisionSeen = Math.max(this.#revisionSeen, response.revision);
    const lists = response.kind === "range" ? [response.kvs] : [];
    if (response.kind === "txn") {
      for (const result of response.results) if (result.kind === "range") lists.push(result.kvs);
    }
    for (const kv of lists.flat()) this.#seen.set(kv.key, kv);
  }

  /**
   * Draws a transaction that writes or deletes many keys. Such a deletion spans several event-loop
   * iterations.
   */
  #drawLarge(): ModelRequest {
    const keys = Array.from({ length: LARGE_KEYS }, (_, i) => `m${i}`);
    const fill = keys.map((key): WriteOrRead => {
      return { kind: "put", key, value: `${this.#id}.${this.#values++}`, lease: "" };
    });
    const clear: WriteOrRead = { kind: "delete", key: "m", rangeEnd: "n" };
    const success = this.#random.chance(0.5) ? fill : [clear];
    return { kind: "txn", compares: [], success, failure: [] };
  }

  #draw(): ModelRequest {
    const random = this.#random;
    const key = random.pick(this.#keys);
    const put = (): WriteOrRead => ({ kind: "put", key, value: `${this.#id}.${this.#values++}`, lease: "" });
    const range: WriteOrRead = { kind: "range", key, rangeEnd: "" };
    const draw = random.below(100);
    if (draw < 25) return { kind: "txn", compares: [], success: [put()], failure: [] };
    if (draw < 33) {
      const rangeEnd = random.chance(0.2) ? "l" : "";
      return { kind: "txn", compares: [], success: [{ kind: "delete", key, rangeEnd }], failure: [] };
    }
    if (draw < 50) {
      const equals = this.#seen.get(key)?.modRevision ?? 0;
      const compares = [{ key, target: "modRevision" as const, equals }];
      return { kind: "txn", compares, success: [put()], failure: [range] };
    }
    if (draw < 55) {
      const other = random.pick(this.#keys);
      const value = `${this.#id}.${this.#values++}`;
      const second: WriteOrRead = { kind: "put", key: other, value, lease: "" };
      const success = other === key ? [put(), range] : [put(), second, range];
      return { kind: "txn", compares: [], success, failure: [] };
    }
    if (draw < 56) return this.#drawLarge();
    if (draw < 58)
      return {
        kind: "compaction",
        revision: Math.max(1, this.#revisionSeen - random.below(random.pick([1, 30]))),
      };
    if (draw < 65) {
      const revision = this.#revisionSeen + 1 - random.below(Math.min(this.#revisionSeen + 1, OLD_REVISIONS));
      return { kind: "range", key: "k", rangeEnd: "l", revision };
    }
    if (draw < 75) return { kind: "range", key: "k", rangeEnd: "l", revision: 0 };
    return { kind: "range", key, rangeEnd: "", revision: 0 };
  }
}
