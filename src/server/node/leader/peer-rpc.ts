/**
 * Request-response calls between members, outside the Raft protocol. Followers use them to forward
 * leader-only operations, the corruption check fetches hashes, the change log fetches files, `compact --forget` waits
 * for erasures, and members read each other's clocks, disk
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
import { changeLogMethods } from "../../change-log/index.ts";
import type { ContentHash } from "../../mvcc/index.ts";
import { type ConfChange, decodeConfChange, encodeConfChange } from "../../raft/index.ts";
import { decodeForwardedChange } from "../../state/index.ts";
import type { MemberNode } from "../node.ts";

/** Asks whether a member's disk is fast enough for it to replace the leader, or to vote for the replacement. */
export interface DiskCheck {
  readonly role: "successor" | "voter";
  /** The longest acceptable wait for the disk. */
  readonly latencyMsMax: number;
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
  erase: "erase",
  successor: "disk-of-successor",
  voter: "disk-of-voter",
} as const;

/**
 * Makes and serves the calls. A call rejects with the peer's RequestError, or with an error of
 * `PeerNetwork.callPeer` such as a timeout.
 */
export class PeerRpc {
  readonly #node: MemberNode;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  async leaseRenew(leader: bigint, id: bigint): Promise<number> {
    const bytes = await this.call(leader, methods.leaseRenew, encodeLeaseKeepAliveRequest({ id }));
    return decodeLeaseKeepAliveResponse(bytes).ttl;
  }

  async leaseTimeToLive(leader: bigint, id: bigint, keys: boolean): Promise<LeaseTimeToLiveResponse> {
    const request = encodeLeaseTimeToLiveRequest({ id, keys });
    return decodeLeaseTimeToLiveResponse(await this.call(leader, methods.leaseTimeToLive, request));
  }

  async memberPromote(leader: bigint, id: bigint): Promise<Member[]> {
    const request = encodeLeaseKeepAliveRequest({ id: BigInt.asIntN(64, id) });
    return [...decodeMemberListResponse(await this.call(leader, methods.memberPromote, request)).members];
  }

  async memberChange(leader: bigint, change: ConfChange): Promise<Member[]> {
    const bytes = await this.call(leader, methods.memberChange, encodeConfChange(change));
    return [...decodeMemberListResponse(bytes).members];
  }

  async leaderResign(leader: bigint): Promise<void> {
    await this.call(leader, methods.leaderResign, new Uint8Array(0));
  }

  /** Fetches another member's HashKV result, computed after it has applied everything that is committed now. */
  async hashOf(member: bigint, revision: number, timeoutMs: number): Promise<ContentHash> {
    const request = encodeHashKvRequest({ revision });
    return decodeHashKvResponse(await this.call(member, methods.hashKv, request, timeoutMs));
  }

  /** Fetches another member's wall-clock time, in milliseconds since the Unix epoch. */
  async wallMsOf(member: bigint, timeoutMs: number): Promise<number> {
    const bytes = await this.call(member, methods.wallClock, new Uint8Array(0), timeoutMs);
    const wallMs = new Date(Number.parseFloat(Buffer.from(bytes).toString("latin1"))).getTime();
    if (Number.isNaN(wallMs))
      throw new DecodeError("a peer was asked for its current time and responded with an invalid timestamp");
    return wallMs;
  }

  /** Fetches the encoded status and metrics of a member, which may be this member. No leader is needed. */
  statusReportOf(member: bigint, timeoutMs: number): Promise<Uint8Array> {
    return member === this.#node.memberId
      ? this.#node.createStatusReport()
      : this.call(member, methods.statusReport, new Uint8Array(0), timeoutMs);
  }

  /** Asks another member whether its disk is fast enough. */
  async isDiskFast(member: bigint, { role, latencyMsMax }: DiskCheck, timeoutMs: number): Promise<boolean> {
    const request = Buffer.from(String(latencyMsMax), "latin1");
    return (await this.call(member, methods[role], request, timeoutMs))[0] === 1;
  }

  /** Waits until a member, which may be this member, has completed `count` erasures. Resolves with the reason if it could not. */
  async eraseOn(member: bigint, count: number, timeoutMs: number): Promise<string | undefined> {
    const request = Buffer.from(String(count), "latin1");
    const response = await (member === this.#node.memberId
      ? this.handleCall(methods.erase, request)
      : this.call(member, methods.erase, request, timeoutMs));
    return response.length === 0 ? undefined : Buffer.from(response).toString();
  }

  /** Returns the IDs of the other members. */
  ids(): bigint[] {
    const { state, memberId } = this.#node;
    return state.membership.list().flatMap(({ id }) => (id === memberId ? [] : id));
  }

  call(
    peer: bigint,
    method: string,
    body: Uint8Array,
    timeoutMs = this.#node.requestTimeoutMs,
  ): Promise<Uint8Array> {
    return this.#node.network.callPeer(peer, method, body, timeoutMs);
  }

  /**
   * Decodes a peer's call, executes it and returns the encoded response.
   * @throws DecodeError if the method is unknown or the body is malformed, or the operation's own error.
   */
  async handleCall(method: string, body: Uint8Array): Promise<Uint8Array> {
    const node = this.#node;
    const { forwarding, leases, members } = node;
    switch (method) {
      case methods.leaseRenew: {
        const { id } = decodeLeaseKeepAliveRequest(body);
        const ttl = await forwarding.runLocally(() => leases.renewAsLeader(id));
        return encodeLeaseKeepAliveResponse({ header: undefined, id, ttl });
      }
      case methods.leaseTimeToLive: {
        const { id, keys } = decodeLeaseTimeToLiveRequest(body);
        const response = await forwarding.runLocally(() => leases.timeToLiveAsLeader(id, keys));
        return encodeLeaseTimeToLiveResponse(response);
      }
      case methods.memberPromote: {
        const id = BigInt.asUintN(64, decodeLeaseKeepAliveRequest(body).id);
        const changed = await forwarding.runLocally(() => members.promoteAsLeader(id));
        return encodeMemberListResponse({ header: undefined, members: changed });
      }
      case methods.memberChange: {
        const change = decodeConfChange(body);
        const changed = await forwarding.runLocally(() =>
          members.proposeAsLeader(change.type, change.nodeId, decodeForwardedChange(change)),
        );
        return encodeMemberListResponse({ header: undefined, members: changed });
      }
      case methods.leaderResign:
        await forwarding.runLocally(() => node.leaderTransfer.transferAway());
        return new Uint8Array(0);
      case methods.hashKv: {
        const { revision } = decodeHashKvRequest(body);
        await node.reads.waitForReadIndex();
        return encodeHashKvResponse({ header: undefined, ...(await node.state.store.hashKv(revision)) });
      }
      case methods.wallClock:
        return Buffer.from(String(node.clock.wallMs()), "latin1");
      case methods.statusReport:
        return await node.createStatusReport();
      case methods.erase: {
        const count = Number(Buffer.from(body).toString("latin1"));
        if (!Number.isSafeInteger(count)) throw new DecodeError(`the peer call ${method} has no valid count`);
        return await node.eraser.erase(count).then(
          () => new Uint8Array(0),
          (error: Error) =>
            node.isEnded
              ? Promise.reject(new RequestError("stopped"))
              : Buffer.from(String(error.message || error)),
        );
      }
      case methods.successor:
      case methods.voter: {
        const role = method === methods.voter ? "voter" : "successor";
        const latencyMsMax = Number.parseFloat(Buffer.from(body).toString("latin1"));
        if (Number.isNaN(latencyMsMax)) throw new DecodeError(`the peer call ${method} has no valid latency`);
        return Uint8Array.of((await node.diskFailover.isDiskFast({ role, latencyMsMax })) ? 1 : 0);
      }
      case changeLogMethods.list:
      case changeLogMethods.read:
        return await node.changeLogUpkeep.gapFiller.handleCall(method, body);
      default:
        throw new DecodeError(`unknown peer RPC method: ${method}`);
    }
  }
}
