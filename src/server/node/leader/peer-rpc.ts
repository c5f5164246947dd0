/**
 * Request-response calls between members, outside the Raft protocol. Followers use them to forward
 * leader-only operations, the corruption check fetches hashes, and members read each other's clocks, disk
 * speeds and status reports. This file has both the client and the server side; `PeerNetwork.callPeer` is the transport.
 */

import {
  decodeHashKvRequest,
  decodeHashKvResponse,
  decodeLeaseKeepAliveRequest,
  decodeLeaseKeepAliveResponse,
  decodeLeaseTimeToLiveRequest,
  decodeLeaseTimeToLiveResponse,
  decodeMemberListResponse,
  encodeHashKvRequest,
  encodeHashKvResponse,
  encodeLeaseKeepAliveRequest,
  encodeLeaseKeepAliveResponse,
  encodeLeaseTimeToLiveRequest,
  encodeLeaseTimeToLiveResponse,
  encodeMemberListResponse,
  type LeaseTimeToLiveResponse,
  type Member,
} from "../../../codec/index.ts";
import { DecodeError, RequestError } from "../../../lib/errors.ts";
import type { ContentHash } from "../../mvcc/index.ts";
import { type ConfChange, decodeConfChange, encodeConfChange } from "../../raft/index.ts";
import type { PeerNetwork } from "../peer-network.ts";

/** Handlers for the calls from other members that only the leader can serve. */
export interface LeaderRpcHandlers {
  leaseRenew(id: bigint): Promise<number>;
  leaseTimeToLive(id: bigint, keys: boolean): Promise<LeaseTimeToLiveResponse>;
  memberPromote(id: bigint): Promise<Member[]>;
  /**
   * Runs on the leader, and proposes a membership change that another member has validated and forwarded. The
   * leader assigns the proposal's id.
   */
  memberChange(change: ConfChange): Promise<Member[]>;
  /** Tries to transfer leadership to another voting member, if one is connected. */
  leaderResign(): Promise<void>;
}

/** Asks whether a member's disk is fast enough for it to replace the leader, or to vote for the replacement. */
export interface DiskCheck {
  readonly role: "successor" | "voter";
  /** The longest acceptable wait for the disk. */
  readonly latencyMsMax: number;
}

/** Handlers for all calls that peers make to this member. */
export interface PeerRpcHandlers extends LeaderRpcHandlers {
  /**
   * Returns a hash of this member's key-value data, as etcd's HashKV call does. First waits until all entries
   * committed before the call are applied.
   */
  hashKv(revision: number): Promise<ContentHash>;
  /** Returns this member's wall-clock time, in milliseconds since the Unix epoch. */
  wallMs(): number;
  /** Returns this member's encoded status report (see `ServerNode.statusReportOf`). */
  statusReport(): Promise<Uint8Array>;
  /** Returns whether this member's disk is fast enough (see `DiskFailover.isDiskFast`). */
  isDiskFast(question: DiskCheck): Promise<boolean>;
}

const methods = {
  leaseRenew: "lease-renew",
  leaseTimeToLive: "lease-time-to-live",
  memberPromote: "member-promote",
  memberChange: "member-change",
  leaderResign: "leader-resign",
  hashKv: "hash-kv",
  wallClock: "wall-clock",
  statusReport: "status-report",
  successor: "disk-of-successor",
  voter: "disk-of-voter",
} as const;

/**
 * Client for the calls that only the leader can serve. Its methods reject with the leader's RequestError, or
 * with an error of `PeerNetwork.callPeer` such as a timeout.
 */
export class RemoteLeader {
  readonly #network: PeerNetwork;
  readonly #timeoutMs: number;

  constructor(network: PeerNetwork, timeoutMs: number) {
    this.#network = network;
    this.#timeoutMs = timeoutMs;
  }

  async leaseRenew(leader: bigint, id: bigint): Promise<number> {
    const bytes = await this.#call(leader, methods.leaseRenew, encodeLeaseKeepAliveRequest({ id }));
    return decodeLeaseKeepAliveResponse(bytes).ttl;
  }

  async leaseTimeToLive(leader: bigint, id: bigint, keys: boolean): Promise<LeaseTimeToLiveResponse> {
    const request = encodeLeaseTimeToLiveRequest({ id, keys });
    return decodeLeaseTimeToLiveResponse(await this.#call(leader, methods.leaseTimeToLive, request));
  }

  async memberPromote(leader: bigint, id: bigint): Promise<Member[]> {
    const request = encodeLeaseKeepAliveRequest({ id: BigInt.asIntN(64, id) });
    return [...decodeMemberListResponse(await this.#call(leader, methods.memberPromote, request)).members];
  }

  async memberChange(leader: bigint, change: ConfChange): Promise<Member[]> {
    const bytes = await this.#call(leader, methods.memberChange, encodeConfChange(change));
    return [...decodeMemberListResponse(bytes).members];
  }

  async leaderResign(leader: bigint): Promise<void> {
    await this.#call(leader, methods.leaderResign, new Uint8Array(0));
  }

  #call(leader: bigint, method: string, body: Uint8Array): Promise<Uint8Array> {
    return this.#network.callPeer(leader, method, body, this.#timeoutMs);
  }
}

/**
 * Fetches the HashKV result of another member. Rejects if that member returns an error, does not support the
 * call or does not respond in time.
 */
export async function hashOf(
  network: PeerNetwork,
  member: bigint,
  revision: number,
  timeoutMs: number,
): Promise<ContentHash> {
  const request = encodeHashKvRequest({ revision });
  return decodeHashKvResponse(await network.callPeer(member, methods.hashKv, request, timeoutMs));
}

/**
 * Fetches another member's wall-clock time, in milliseconds since the Unix epoch. Rejects if the response is not a
 * valid time, or if that member does not respond in time.
 */
export async function wallClockOf(network: PeerNetwork, member: bigint, timeoutMs: number): Promise<number> {
  const bytes = await network.callPeer(member, methods.wallClock, new Uint8Array(0), timeoutMs);
  const wallMs = new Date(Number.parseFloat(Buffer.from(bytes).toString("latin1"))).getTime();
  if (Number.isNaN(wallMs))
    throw new DecodeError("a peer was asked for its current time and responded with an invalid timestamp");
  return wallMs;
}

/** Fetches another member's encoded status report. Rejects with an error of `PeerNetwork.callPeer`. */
export function statusReportOf(network: PeerNetwork, member: bigint, timeoutMs: number): Promise<Uint8Array> {
  return network.callPeer(member, methods.statusReport, new Uint8Array(0), timeoutMs);
}

/**
 * Asks another member whether its disk is fast enough. Returns undefined if that member runs a build without this
 * call. Rejects with an error of `PeerNetwork.callPeer`.
 */
export async function isDiskFastOn(
  network: PeerNetwork,
  member: bigint,
  { role, latencyMsMax }: DiskCheck,
  timeoutMs: number,
): Promise<boolean | undefined> {
  const request = Buffer.from(String(latencyMsMax), "latin1");
  try {
    return (await network.callPeer(member, methods[role], request, timeoutMs))[0] === 1;
  } catch (error) {
    // A peer rejects an unknown method with the error that a missing connection also causes.
    const isNotExecuted = error instanceof RequestError && error.code === "timeoutConnectionLost";
    if (isNotExecuted && network.connectedSinceMs(member) !== undefined) return undefined;
    throw error;
  }
}

/**
 * Decodes a peer's call, runs its handler and returns the encoded response.
 * @throws DecodeError if the method is unknown or the body is malformed, or the handler's own error.
 */
export async function handlePeerCall(
  handlers: PeerRpcHandlers,
  method: string,
  body: Uint8Array,
): Promise<Uint8Array> {
  switch (method) {
    case methods.leaseRenew: {
      const { id } = decodeLeaseKeepAliveRequest(body);
      return encodeLeaseKeepAliveResponse({ header: undefined, id, ttl: await handlers.leaseRenew(id) });
    }
    case methods.leaseTimeToLive: {
      const { id, keys } = decodeLeaseTimeToLiveRequest(body);
      return encodeLeaseTimeToLiveResponse(await handlers.leaseTimeToLive(id, keys));
    }
    case methods.memberPromote: {
      const { id } = decodeLeaseKeepAliveRequest(body);
      return encodeMemberListResponse({
        header: undefined,
        members: await handlers.memberPromote(BigInt.asUintN(64, id)),
      });
    }
    case methods.memberChange:
      return encodeMemberListResponse({
        header: undefined,
        members: await handlers.memberChange(decodeConfChange(body)),
      });
    case methods.leaderResign:
      await handlers.leaderResign();
      return new Uint8Array(0);
    case methods.hashKv: {
      const { revision } = decodeHashKvRequest(body);
      return encodeHashKvResponse({ header: undefined, ...(await handlers.hashKv(revision)) });
    }
    case methods.wallClock:
      return Buffer.from(String(handlers.wallMs()), "latin1");
    case methods.statusReport:
      return await handlers.statusReport();
    case methods.successor:
    case methods.voter: {
      const role = method === methods.voter ? "voter" : "successor";
      const latencyMsMax = Number.parseFloat(Buffer.from(body).toString("latin1"));
      if (Number.isNaN(latencyMsMax)) throw new DecodeError(`the peer call ${method} has no valid latency`);
      return Uint8Array.of((await handlers.isDiskFast({ role, latencyMsMax })) ? 1 : 0);
    }
    default:
      throw new DecodeError(`unknown peer RPC method: ${method}`);
  }
}
