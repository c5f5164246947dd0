/**
 * Implements etcd's `v3electionpb.Election` gRPC service, which offers leader election to clients without an
 * election library. The candidates form a wait queue (wait-queue.ts), and the oldest is the leader.
 */

import {
  encodeCampaignResponse,
  encodeHeaderOnlyResponse,
  encodeLeaderResponse,
  eventType,
  type KeyValue,
  type LeaderKey,
} from "../../../../codec/index.ts";
import { type ByteString, EMPTY, prefixEnd } from "../../../../lib/bytes.ts";
import { grpcCode, RequestError, StatusError } from "../../../../lib/errors.ts";
import type { Caller } from "../../../auth/index.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { completeHeader, headerAt } from "../../response-header.ts";
import type { ServerStream } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { createWritableWaiter } from "../shared/wait-writable.ts";
import { EventReader } from "./event-reader.ts";
import { oldestOf, prefixOf, type Waiter, WaitQueue } from "./wait-queue.ts";

/** In a range request, revision 0 selects the current revision. */
const CURRENT_REVISION = 0;

/** Creates the handlers of the Election service. */
export function createElectionService(context: ServiceContext): Handlers<"v3electionpb.Election"> {
  const queue = new WaitQueue(context);

  return {
    Campaign: async ({ name, lease, value }, call) => {
      const acquired = await queue.acquire(
        { name, lease, value, expiredMessage: "election: session is expired" },
        call,
      );
      const leader = { name, key: acquired.key, rev: acquired.createRevision, lease: acquired.lease };
      return encodeCampaignResponse({ header: acquired.enqueueHeader, leader });
    },
    Proclaim: async ({ leader, value }, call) => {
      const { header } = await queue.setValue(waiterOf(leader), value, call);
      return encodeHeaderOnlyResponse({ header });
    },
    Leader: async ({ name }, call) => {
      const request = oldestOf(name);
      const { node, operations } = context;
      const { header, kvs } = completeHeader(
        await operations.range(request, call, () => node.kv.range(request)),
        node,
      );
      if (kvs[0] === undefined) throw new StatusError(grpcCode.unknown, "election: no leader");
      return encodeLeaderResponse({ header, kv: kvs[0] });
    },
    Observe: ({ name }, stream) => {
      const served = new Observer(stream, queue, context)
        .run(name)
        .catch((error: Error) => stream.end(error));
      stream.context.holdUntil?.(served);
    },
    Resign: async ({ leader }, call) => {
      const { header } = await queue.withdraw(waiterOf(leader), call);
      return encodeHeaderOnlyResponse({ header });
    },
  };
}

function waiterOf(leader: LeaderKey | undefined): Waiter {
  if (leader === undefined) throw new StatusError(grpcCode.unknown, '"leader" field must be provided');
  return { key: leader.key, createRevision: leader.rev };
}

/**
 * Serves one Observe call of the Election service. Sends the election's current leader, and then an update
 * whenever the leader or its value changes.
 */
class Observer {
  readonly #stream: ServerStream;
  readonly #queue: WaitQueue;
  readonly #context: ServiceContext;
  readonly #writable: ReturnType<typeof createWritableWaiter>;
  #caller: Caller | undefined;
  #lastSent: Pick<KeyValue, "key" | "modRevision"> | undefined;
  #events: EventReader | undefined;

  constructor(stream: ServerStream, queue: WaitQueue, context: ServiceContext) {
    this.#stream = stream;
    this.#queue = queue;
    this.#context = context;
    this.#writable = createWritableWaiter(stream);
    // Register one cancellation listener for the whole Observe call. Each election leader gets its own
    // EventReader, and a call can see any number of leaders.
    stream.context.onCancel(() => this.#events?.notifyCancelled());
  }

  /**
   * Serves an Observe call of the Election service by sending each successive leader to the client. Even a
   * short-lived leader is reported, unless its revisions have been compacted. Rejects when the call is
   * cancelled or a read fails.
   */
  async run(name: ByteString): Promise<never> {
    const { node, credentials } = this.#context;
    await node.reads.waitForReadIndex();
    // As for a watch, the user is identified once, so the stream may outlast the token.
    this.#caller = await credentials.identifyCaller(this.#stream.context);
    for (let revision = CURRENT_REVISION; ;) {
      try {
        revision = await this.#observeFrom(name, revision);
      } catch (error) {
        if (!(error instanceof RequestError) || error.code !== "compacted") throw error;
        revision = CURRENT_REVISION;
      }
    }
  }

  /**
   * Sends an Observe client the leader that an election had at `revision`, and each new value of that leader.
   * Returns the revision from which to look for the next leader.
   */
  async #observeFrom(name: ByteString, revision: number): Promise<number> {
    // If the history has been compacted, this returns CURRENT_REVISION or throws a "compacted" error.
    const { header, kvs } = await this.#queue.oldest(name, revision, this.#caller);
    const readRevision = revision === CURRENT_REVISION ? (header?.revision ?? 0) : revision;
    const [leader] = kvs;
    if (leader !== undefined) await this.#send(leader, readRevision);
    const prefix = prefixOf(name);
    const keys = leader === undefined ? { key: prefix, rangeEnd: prefixEnd(prefix) } : { key: leader.key };
    const watchRange = { ...keys, startRevision: readRevision + 1 };
    const events = new EventReader(this.#context.node.watchHub, watchRange, this.#stream.context);
    this.#events = events;
    try {
      for (;;) {
        const event = await events.next();
        if (event === undefined) return CURRENT_REVISION;
        if (leader === undefined || event.type === eventType.delete) return event.kv.modRevision;
        await this.#send(event.kv, event.kv.modRevision);
      }
    } finally {
      events.close();
    }
  }

  async #send(kv: KeyValue, revision: number): Promise<void> {
    const { node, credentials } = this.#context;
    const { key, modRevision } = kv;
    // After a compaction the current leader is read again, and may already have been reported.
    if (key === this.#lastSent?.key && modRevision === this.#lastSent.modRevision) return;
    this.#lastSent = { key, modRevision };
    // The caller may have lost the permission since the stream began.
    credentials.assertNotLockedOut(this.#stream.context);
    node.authorizer.assertRead({ key, rangeEnd: EMPTY }, this.#caller);
    if (!this.#stream.send(encodeLeaderResponse({ header: headerAt(revision, node), kv })))
      await this.#writable.untilWritable();
  }
}
