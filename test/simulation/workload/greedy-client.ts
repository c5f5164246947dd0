/**
 * A client that sends requests at and beyond the size limits, to check that members bound their memory, log
 * size and time per event-loop iteration.
 */

import { type RequestOp, sortOrder, sortTarget, type TxnRequest } from "../../../src/codec/index.ts";
import { assert } from "../../../src/lib/assert.ts";
import type { ModelRequest, WriteOrRead } from "../../support/checkers/index.ts";
import type { VirtualTime } from "../environment/virtual-time.ts";
import type { FaultCounts } from "../fault-counts.ts";
import type { ViolationRecorder } from "../invariants/violation.ts";
import { TXN_KEYS_MAX } from "../members/full-member.ts";
import type { Random } from "../random.ts";
import type { ClientTransport } from "./client-transport.ts";
import { CALL_TIMEOUT_MS, perform, type Recorder, recorded } from "./kv-client.ts";
import { rangeRequest, txnRequest, txnResponse } from "./requests.ts";

const CLIENT = 2_000;
/** A value close to the request size limit. A snapshot chunk must be able to hold it. */
const VALUE_BYTES = 1_500_000;
/** Enough ranges to exceed `TXN_KEYS_MAX`, because each range counts as at least ten keys. */
const RANGES = TXN_KEYS_MAX / 10 + 1;
const LEASE_FIRST = 0x7000_0000;
const LEASE_KEYS = 12;
const LARGE_VALUES = 6;
const REJECTED_PUTS = 8;
const NO_LEASE = "6fffffff";

interface GreedyContext {
  readonly transport: ClientTransport;
  readonly time: VirtualTime;
  readonly recorder: Recorder;
  readonly violationRecorder: ViolationRecorder;
  readonly counts: FaultCounts;
  readonly random: Random;
}

/** Sends the most expensive requests that the limits allow, and some that exceed them. */
export class GreedyClient {
  readonly #context: GreedyContext;
  readonly #random: Random;
  #values = 0;
  #leases = 0;

  constructor(context: GreedyContext) {
    this.#context = context;
    this.#random = context.random;
  }

  /** Checks that a historical read is also correct in the first transaction on an empty store. */
  async begin(): Promise<void> {
    while (this.#context.transport.pick(this.#random) === undefined) await this.#context.transport.sleep(1);
    await this.#writeAndReadOldRevision();
  }

  async send(): Promise<void> {
    const draw = this.#random.below(10);
    if (draw < 3) await this.#write([this.#largePut("v")]);
    else if (draw === 3) await this.#sendTooManyRanges();
    else if (draw === 4) await this.#sendRejectedPuts();
    else if (draw === 5) await this.#deleteLargeValues();
    else if (draw === 6) await this.#revokeLeaseOfManyKeys();
    else if (draw === 7) await this.#writeAndReadOldRevision();
    else await this.#readAll(draw === 8);
  }

  #largePut(key: string): WriteOrRead & { kind: "put" } {
    return { kind: "put", key, value: `${this.#values++}`.padEnd(VALUE_BYTES, "."), lease: "" };
  }

  #write(success: readonly WriteOrRead[], performed = perform): Promise<unknown> {
    const request = { kind: "txn" as const, compares: [], success, failure: [] };
    return recorded(this.#context, CLIENT, this.#random, request, performed);
  }

  /** Sends large puts that are rejected at apply time. They still take up space in the log. */
  async #sendRejectedPuts(): Promise<void> {
    for (let i = 0; i < REJECTED_PUTS; i++) await this.#write([{ ...this.#largePut("v"), lease: NO_LEASE }]);
  }

  /** Writes and then deletes values whose total size exceeds what a member may load at a time. */
  async #deleteLargeValues(): Promise<void> {
    for (let i = 0; i < LARGE_VALUES; i++) await this.#write([this.#largePut(`w${i}`)]);
    await this.#write([{ kind: "delete", key: "w", rangeEnd: "x" }]);
  }

  async #revokeLeaseOfManyKeys(): Promise<void> {
    const lease = (LEASE_FIRST + this.#leases++).toString(16);
    const send = (request: ModelRequest) => recorded(this.#context, CLIENT, this.#random, request);
    await send({ kind: "leaseGrant", lease, ttlSeconds: 5 });
    const put = (_: unknown, i: number): WriteOrRead => {
      return { kind: "put", key: `g${i}`, value: `${this.#values++}`, lease };
    };
    await this.#write(Array.from({ length: LEASE_KEYS }, put));
    await send({ kind: "leaseRevoke", lease });
  }

  /** Writes a key and reads an older revision in the same transaction. The read must not see the write. */
  async #writeAndReadOldRevision(): Promise<void> {
    const put: WriteOrRead = { kind: "put", key: "p", value: `${this.#values++}`, lease: "" };
    await this.#write([put], async (node, request) => {
      assert(request.kind === "txn", "expected a transaction");
      const { success, ...rest } = txnRequest(request);
      const oldRead: RequestOp = { case: "range", request: rangeRequest("p", "q", node.kv.currentRevision) };
      const command = { kind: "txn" as const, request: { ...rest, success: [...success, oldRead] } };
      try {
        const { responses, ...result } = await node.proposer.propose<"txn">(command);
        return txnResponse({ ...result, responses: responses.slice(0, success.length) });
      } catch (error) {
        // Another client compacted the revision. Nothing was written, so retry with the put alone.
        if ((error as { code?: string }).code !== "compacted") throw error;
        return await perform(node, request);
      }
    });
  }

  /** Checks that a large read yields to the event loop regularly, both while scanning and while sorting. */
  async #readAll(isSorted: boolean): Promise<void> {
    const { transport, violationRecorder } = this.#context;
    const member = transport.pick(this.#random);
    if (member?.keysPerStep === undefined) return;
    const { keysPerStep, eventLoop } = member;
    const order = isSorted ? { sortOrder: sortOrder.ascend, sortTarget: sortTarget.value } : {};
    const request = { ...rangeRequest("a", "z", 0), ...order };
    const outcome = await transport.call(
      member,
      async (node) => {
        const before = eventLoop.yields;
        const { kvs } = await node.kv.range(request);
        return { keys: kvs.length, ended: eventLoop.yields - before };
      },
      CALL_TIMEOUT_MS,
    );
    if (outcome.kind !== "completed") return;
    const { keys, ended } = outcome.value;
    if (ended >= (isSorted ? 2 : 1) * (Math.ceil(keys / keysPerStep) - 1)) return;
    const detail = `member ${member.id} read ${keys} keys${isSorted ? " and sorted them" : ""} in only ${ended + 1} event-loop iterations`;
    violationRecorder.guard(() => violationRecorder.fail("long work yields to the event loop", detail));
  }

  /**
   * Proposes a transaction with too many ranges, bypassing request validation. The state machine must reject
   * it.
   */
  async #sendTooManyRanges(): Promise<void> {
    const { transport, violationRecorder, counts } = this.#context;
    const member = transport.pick(this.#random);
    if (member === undefined) return;
    const all: RequestOp = { case: "range", request: rangeRequest("k", "l", 0) };
    const txnOf = (success: RequestOp[]): TxnRequest => ({ compare: [], success, failure: [] });
    const ranges = txnOf(Array.from({ length: RANGES }, () => all));
    const request = this.#random.chance(0.5) ? ranges : txnOf([{ case: "txn", request: ranges }]);
    const outcome = await transport.call(
      member,
      (node) => node.proposer.propose<"txn">({ kind: "txn", request }),
      CALL_TIMEOUT_MS,
    );
    if (outcome.kind === "rejected") counts.add("greedy transactions rejected");
    if (outcome.kind !== "completed") return;
    const detail = `member ${member.id} executed ${RANGES} ranges in one transaction`;
    violationRecorder.guard(() =>
      violationRecorder.fail("no transaction examines more keys than the limit", detail),
    );
  }
}
