import {
  decodeCampaignRequest,
  decodeLeaderRequest,
  decodeProclaimRequest,
  decodeResignRequest,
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
import { recorded } from "../../dispatch/audit.ts";
import { completeHeader, headerAt } from "../../response-header.ts";
import type { MethodHandler, ServerStream, UnaryHandler } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { roomOf } from "../shared/wait-writable.ts";
import { EventReader } from "./event-reader.ts";
import { type Claim, Claims, oldestOf, prefixOf } from "./wait-queue.ts";

/** In a range request, revision 0 selects the current revision. */
const CURRENT_REVISION = 0;

/** v3electionpb.Election: leader election for callers that have nothing but requests and answers. */
export function createElectionService(context: ServiceContext): Record<string, MethodHandler> {
  const claims = new Claims(context);

  const campaign: UnaryHandler = async (bytes, call) => {
    const { name, lease, value } = recorded(decodeCampaignRequest(bytes), call);
    const claim = await claims.acquire(
      { name, lease, value, expiredMessage: "election: session is expired" },
      call,
    );
    const leader = { name, key: claim.key, rev: claim.createRevision, lease: claim.lease };
    return encodeCampaignResponse({ header: claim.claimHeader, leader });
  };

  const proclaim: UnaryHandler = async (bytes, call) => {
    context.guard.admit(call, false);
    const { leader, value } = recorded(decodeProclaimRequest(bytes), call);
    const response = await claims.setValue(claimOf(leader), value, call);
    return encodeHeaderOnlyResponse({ header: response.header });
  };

  const leader: UnaryHandler = async (bytes, call) => {
    const request = oldestOf(recorded(decodeLeaderRequest(bytes), call).name);
    const { node, operations } = context;
    const { header, kvs } = completeHeader(
      await operations.range(request, call, () => node.kv.range(request)),
      node,
    );
    if (kvs[0] === undefined) throw new StatusError(grpcCode.unknown, "election: no leader");
    return encodeLeaderResponse({ header, kv: kvs[0] });
  };

  const resign: UnaryHandler = async (bytes, call) => {
    context.guard.admit(call, false);
    const { header } = await claims.withdraw(
      claimOf(recorded(decodeResignRequest(bytes), call).leader),
      call,
    );
    return encodeHeaderOnlyResponse({ header });
  };

  const observe = (bytes: Buffer, stream: ServerStream): void => {
    const observer = new Observer(stream, claims, context);
    observer
      .run(recorded(decodeLeaderRequest(bytes), stream.context).name)
      .catch((error: Error) => stream.end(error));
  };

  return {
    Campaign: { kind: "unary", handle: campaign },
    Proclaim: { kind: "unary", handle: proclaim },
    Leader: { kind: "unary", handle: leader },
    Observe: { kind: "serverStream", handle: observe },
    Resign: { kind: "unary", handle: resign },
  };
}

function claimOf(leader: LeaderKey | undefined): Claim {
  if (leader === undefined) throw new StatusError(grpcCode.unknown, '"leader" field must be provided');
  return { key: leader.key, createRevision: leader.rev };
}

/** Tells who leads, and each time that another does or says something new. */
class Observer {
  readonly #stream: ServerStream;
  readonly #claims: Claims;
  readonly #context: ServiceContext;
  readonly #room: ReturnType<typeof roomOf>;
  #caller: Caller | undefined;
  #lastSent: Pick<KeyValue, "key" | "modRevision"> | undefined;
  #events: EventReader | undefined;

  constructor(stream: ServerStream, claims: Claims, context: ServiceContext) {
    this.#stream = stream;
    this.#claims = claims;
    this.#context = context;
    this.#room = roomOf(stream);
    // Once: there is a reader for each leader, and the call may see any number of them.
    stream.context.onCancel(() => this.#events?.callerLeft());
  }

  /**
   * Follows the history of the election revision by revision, so that a leader that has already resigned again is reported too.
   * Rejects when the call is cancelled or a read fails.
   */
  async run(name: ByteString): Promise<never> {
    const { node, guard, credentials } = this.#context;
    guard.admit(this.#stream.context, false);
    await node.readBarrier();
    // As for a watch, the user is identified once, so the stream may outlast the token.
    this.#caller = await credentials.callerOf(this.#stream.context);
    for (let revision = CURRENT_REVISION; ; ) {
      try {
        revision = await this.#observeFrom(name, revision);
      } catch (error) {
        if (!(error instanceof RequestError) || error.code !== "compacted") throw error;
        revision = CURRENT_REVISION;
      }
    }
  }

  /** Reports the leader at `revision` and its later values. Returns the revision at which the leader changes. */
  async #observeFrom(name: ByteString, revision: number): Promise<number> {
    const { header, kvs } = await this.#claims.oldest(name, revision, this.#caller, this.#stream.context);
    const readRevision = revision === CURRENT_REVISION ? (header?.revision ?? 0) : revision;
    const [leader] = kvs;
    if (leader !== undefined) await this.#send(leader, readRevision);
    const prefix = prefixOf(name);
    const keys = leader === undefined ? { key: prefix, rangeEnd: prefixEnd(prefix) } : { key: leader.key };
    const place = { ...keys, startRevision: readRevision + 1 };
    const events = new EventReader(this.#context.node.watchHub, place, this.#stream.context);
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
    const { node } = this.#context;
    const { key, modRevision } = kv;
    // After a compaction the current leader is read again, and may already have been reported.
    if (key === this.#lastSent?.key && modRevision === this.#lastSent.modRevision) return;
    this.#lastSent = { key, modRevision };
    // The caller may have lost the permission since the stream began.
    node.authorizer.assertRead({ key, rangeEnd: EMPTY }, this.#caller);
    if (!this.#stream.send(encodeLeaderResponse({ header: headerAt(revision, node), kv })))
      await this.#room.wait();
  }
}
