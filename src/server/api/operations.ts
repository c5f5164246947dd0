/**
 * The protocol-independent entry point for client operations on keys, leases and members. The gRPC services
 * and the HTTP APIs decode a request, call `Operations`, and encode the result.
 */

import { isIP } from "node:net";
import {
  alarmAction,
  createRangeRequest,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  type LeaseGrantRequest,
  type LeaseGrantResponse,
  type LeaseRevokeRequest,
  type LeaseRevokeResponse,
  type LeaseTimeToLiveRequest,
  type LeaseTimeToLiveResponse,
  type Member,
  type MemberAddRequest,
  type MemberUpdateRequest,
  type PutRequest,
  type PutResponse,
  type RangeRequest,
  type TxnRequest,
  type TxnResponse,
} from "../../codec/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import type { Clock } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { type Metrics, noMetrics } from "../../lib/metrics/metrics.ts";
import { type Caller, type KeyRange, memberItself } from "../auth/index.ts";
import type { Config } from "../config/index.ts";
import {
  assertValidDeleteRange,
  assertValidPut,
  assertValidRange,
  assertValidTxn,
  copiesValues,
  isReadOnlyTxn,
  isSerializableTxn,
  type LastChange,
  leaseCostBytes,
  NoSpaceForCopies,
  putCost,
  txnCost,
} from "../mvcc/index.ts";
import type { ApplyResults, MemberAdded, MemberNode } from "../node/index.ts";
import { type Command, needsStamp } from "../state/index.ts";
import type { MaybePromise } from "../util/maybe-promise.ts";
import type { Pending } from "../util/pending.ts";
import { runSliced, type Steps } from "../util/time-slicing.ts";
import { Credentials } from "./credentials/credentials.ts";
import type { JwtSettings } from "./credentials/jwt-tokens.ts";
import type { ClientMemory } from "./memory/client-memory.ts";
import type { Sized } from "./memory/response-pool.ts";
import { labelBytesOfCall, originOf } from "./origin.ts";
import { type GuardOptions, RequestGuard } from "./request-guard.ts";
import { completeHeader } from "./response-header.ts";
import { KvReads } from "./services/kv/kv-reads.ts";
import { RangeEncoder, type TxnForm } from "./services/kv/range-encoder.ts";
import { WatchPermissions } from "./services/watch/watch-permissions.ts";
import type { CallContext } from "./transport/transport.ts";

/**
 * The future result of a command proposed to Raft. It is either a Promise or a `Pending`, a promise-like
 * object that is cheaper to create.
 */
export type ProposalResult<T> = Pending<T> | Promise<T>;

/**
 * Applies the function `convert` to the result of a Raft proposal once that result is available, as
 * `Promise.then` does.
 */
export function mapResult<T, U>(
  result: ProposalResult<T>,
  convert: (value: T) => MaybePromise<U>,
): Pending<MaybePromise<U>> | Promise<U> {
  return result instanceof Promise ? result.then(convert) : result.map(convert);
}

/** Fraction of the storage quota from which a user without a role may no longer grant leases. */
const ROLELESS_QUOTA_SHARE = 1 / 10;

/** Memory of a decoded comparison or operation, in bytes. Its encoded size can be as low as 2 bytes. */
const DECODED_OPERATION_BYTES = 256;

function operationCountOf({ compare, success, failure }: TxnRequest): number {
  let count = compare.length + success.length + failure.length;
  for (const branch of [success, failure])
    for (const operation of branch)
      if (operation.case === "txn") count += operationCountOf(operation.request);
  return count;
}

export interface OperationsOptions extends GuardOptions {
  /** The keys that --auth-token names. Undefined if simple tokens are used. */
  readonly jwt: JwtSettings | undefined;
  readonly memory: ClientMemory;
  readonly metrics?: Metrics;
}

/**
 * Checks and executes client requests.
 *
 * The call has already passed `RequestGuard.admit`. The remaining checks run in etcd's order: storage quota,
 * validation, then permissions. A write is then proposed to Raft, and a read is served from the local store. Response
 * headers contain only the revision; `completeHeader` adds the rest. A request that does not pass a check
 * fails with RequestError or StatusError.
 */
export class Operations {
  readonly node: MemberNode;
  readonly guard: RequestGuard;
  readonly credentials: Credentials;
  /** The registry in which the services and the REST routes declare their metrics. */
  readonly metrics: Metrics;
  readonly encoder: RangeEncoder;
  readonly reads: KvReads;
  readonly watchPermissions: WatchPermissions;
  readonly #config: Config;
  readonly #clock: Clock;

  /**
   * Creates the object that checks and executes one member's client requests. Throws UsageError if the keys
   * configured for JWT authentication are unusable.
   */
  constructor(node: MemberNode, options: OperationsOptions) {
    this.node = node;
    this.metrics = options.metrics ?? noMetrics;
    this.credentials = Credentials.of(node, options.config, options.jwt, options.memory);
    this.guard = new RequestGuard(node, this.credentials, options);
    this.encoder = new RangeEncoder(options.memory);
    this.reads = new KvReads(node, options.memory, options.config.requestSizeBytesMax, this.encoder);
    this.watchPermissions = new WatchPermissions(node.authorizer.users, options.clock, options.log);
    this.#config = options.config;
    this.#clock = options.clock;
  }

  /**
   * Validates and authorizes a Range request, then calls `read` to read the local store. A linearizable
   * request first waits until this member has caught up with the leader's commit index (ReadIndex).
   */
  range<T>(request: RangeRequest, call: CallContext, read: () => MaybePromise<T>): MaybePromise<T> {
    if (this.node.isLearner && !request.serializable) throw new RequestError("learner");
    assertValidRange(request);
    const authorizedRead = () => this.authorizeReadAt(request, call, read);
    return request.serializable
      ? this.#readSerializable(authorizedRead)
      : this.node.reads.waitForReadIndex().then(authorizedRead);
  }

  /**
   * Checks the client's read permission, then reads the next batch of keys for a streaming range read
   * (RangeStream). If a serializable read asks for a revision that this member has not applied yet, the
   * member tries to catch up and retries once.
   */
  readPart<T>(request: RangeRequest, call: CallContext, read: () => MaybePromise<T>): MaybePromise<T> {
    const authorizedRead = () => this.authorizeReadAt(request, call, read);
    return request.serializable ? this.#readSerializable(authorizedRead) : authorizedRead();
  }

  /** Calls `read` if the caller has permission to read the range, and had it at the request's revision. */
  authorizeReadAt<T>(request: RangeRequest, call: CallContext, read: () => MaybePromise<T>): MaybePromise<T> {
    const { authorizer } = this.node;
    return this.credentials.authorize(call, (caller) => authorizer.assertReadAt(request, caller), read);
  }

  /** Returns the revision since which the caller may read the range. Throws RequestError if the caller may not read it now. */
  grantRevisionOf(range: KeyRange, call: CallContext): MaybePromise<number> {
    const { authorizer } = this.node;
    return this.credentials.authorize(
      call,
      (caller) => authorizer.assertRead(range, caller),
      (caller) => authorizer.grantRevisionOf(range, caller),
    );
  }

  /** Checks a Put request and proposes it. */
  put(request: PutRequest, call: CallContext): ProposalResult<PutResponse> {
    const command = { kind: "put", request } as const;
    const waiting = this.waitForQuota(command, putCost(request, labelBytesOfCall(call)), call);
    return waiting?.then(() => this.#put(command, call)) ?? this.#put(command, call);
  }

  #put(command: Extract<Command, { kind: "put" }>, call: CallContext): ProposalResult<PutResponse> {
    const { request } = command;
    assertValidPut(request);
    return request.ignoreValue
      ? this.#proposeCopies<"put">(command, putCost(request, labelBytesOfCall(call)), call)
      : this.propose<"put">(command, call);
  }

  /**
   * Proposes a valid write that has puts with `ignore_value`. If the state machine finds no space for the copies, the
   * quota is checked with their size. That raises the alarm, or waits until the write can be proposed again.
   */
  async #proposeCopies<K extends "put" | "txn">(
    command: Extract<Command, { kind: K }>,
    costBytes: number,
    call: CallContext,
    assertPossible?: () => void,
  ): Promise<ApplyResults[K]> {
    for (;;) {
      try {
        const result = this.propose<K>(command, call, assertPossible);
        return await (result instanceof Promise ? result : result.promise());
      } catch (error) {
        if (!(error instanceof NoSpaceForCopies)) throw error;
        await this.waitForQuota(command, costBytes + error.copiedBytes, call);
      }
    }
  }

  deleteRange(request: DeleteRangeRequest, call: CallContext): ProposalResult<DeleteRangeResponse> {
    assertValidDeleteRange(request);
    return this.propose<"deleteRange">({ kind: "deleteRange", request }, call);
  }

  /**
   * Validates, authorizes and executes a transaction. A read-only transaction is served locally by `read`, which
   * must execute the request that it is given. A transaction that can write is proposed to Raft, and its response is passed through `convert`.
   */
  txn<T>(
    request: TxnRequest,
    call: CallContext,
    read: (request: TxnRequest) => MaybePromise<T>,
    convert: (response: TxnResponse) => MaybePromise<T>,
  ): Pending<MaybePromise<T>> | MaybePromise<T> {
    const command = { kind: "txn", request } as const;
    const waiting = this.waitForQuota(command, txnCost(request, labelBytesOfCall(call)), call);
    const execute = () => this.#txn(command, call, read, convert);
    return waiting === undefined ? execute() : (waiting.then(execute) as Promise<T>);
  }

  #txn<T>(
    command: Extract<Command, { kind: "txn" }>,
    call: CallContext,
    read: (request: TxnRequest) => MaybePromise<T>,
    convert: (response: TxnResponse) => MaybePromise<T>,
  ): Pending<MaybePromise<T>> | MaybePromise<T> {
    const { request } = command;
    assertValidTxn(request, this.#config.txnOpsMax);
    if (!isReadOnlyTxn(request)) {
      const assertAffordable = () => this.node.kv.assertAffordable(request);
      const result =
        copiesValues(request.success) || copiesValues(request.failure)
          ? this.#proposeCopies<"txn">(
              command,
              txnCost(request, labelBytesOfCall(call)),
              call,
              assertAffordable,
            )
          : this.propose<"txn">(command, call, assertAffordable);
      return mapResult(result, convert);
    }
    const { authorizer } = this.node;
    const authorizedRead = () =>
      this.credentials.authorize(
        call,
        (caller) => authorizer.assertReadTxn(request, caller),
        (caller) => {
          call.audit?.setExecuted();
          return read(authorizer.txnWithinReach(request, caller));
        },
      );
    return isSerializableTxn(request)
      ? this.#readSerializable(authorizedRead)
      : this.node.reads.waitForReadIndex().then(authorizedRead);
  }

  /**
   * Executes a client's transaction, whose result may be of any size, within the limits on client memory. Returns the
   * result in the given form, or possibly an empty buffer if the call is cancelled.
   */
  respondToTxn<T extends Sized>(
    request: TxnRequest,
    call: CallContext,
    form: TxnForm<T>,
  ): Pending<MaybePromise<T | Buffer>> | MaybePromise<T | Buffer> {
    if (call.tryHoldRequest?.(operationCountOf(request) * DECODED_OPERATION_BYTES) === false)
      throw new RequestError("tooManyRequests");
    return this.txn<T | Buffer>(
      request,
      call,
      (permitted) => this.reads.txn(permitted, call, form),
      (response) => this.encoder.encodeTxn(completeHeader(response, this.node), call, form),
    );
  }

  /**
   * Authorizes a command, proposes it to Raft, and returns the result of applying it.
   *
   * @param assertPossible - A callback that throws to reject the command before it is proposed. It runs after
   *   authorization, so that its errors reveal nothing about the keys to an unauthorized client.
   */
  propose<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    call: CallContext,
    assertPossible = (): void => {},
  ): ProposalResult<ApplyResults[K]> {
    const { authorizer } = this.node;
    if (!authorizer.users.isEnabled) {
      if (!isAlarmListing(command)) this.credentials.assertNotLockedOut(call);
      assertPossible();
      const proposal = this.#submit<K>(command, undefined, call);
      return call.audit?.track(proposal) ?? proposal;
    }
    // This permission check only keeps forbidden commands out of the Raft log. The authoritative check runs
    // when the command is applied.
    const proposerOf = (caller: Caller | undefined): Caller | undefined =>
      // Health probes list the alarms, often with a certificate that names no user. The member lists them itself.
      isAlarmListing(command) && authorizer.isWithoutAccount(caller) ? memberItself : caller;
    return this.credentials.authorize(
      call,
      (caller) => authorizer.assertCommand(command, proposerOf(caller)),
      (caller): MaybePromise<ApplyResults[K]> => {
        assertPossible();
        const proposal = this.#submit<K>(this.#withinReach(command, caller), proposerOf(caller), call);
        return call.audit?.track(proposal) ?? proposal.promise();
      },
    ) as ProposalResult<ApplyResults[K]>;
  }

  /** The proposer limits the reads of a transaction, so that members of any release apply its log entry alike. */
  #withinReach<C extends Command>(command: C, caller: Caller | undefined): C {
    if (command.kind !== "txn") return command;
    return { ...command, request: this.node.authorizer.txnWithinReach(command.request, caller) };
  }

  #submit<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller: Caller | undefined,
    call: CallContext,
  ): Pending<ApplyResults[K]> {
    const { authorizer, proposer, operationSupport } = this.node;
    // Authentication may have been disabled while the caller was verified. The log entry then names no user.
    const origin = needsStamp(command)
      ? originOf(call, authorizer.users.isEnabled ? caller : undefined, operationSupport)
      : undefined;
    return proposer.submitCommand<K>(command, caller, call, false, origin);
  }

  /**
   * Returns undefined if a command that adds `costBytes` bytes may proceed immediately, and otherwise a promise that
   * the caller must await. See `RequestGuard.waitForQuota`.
   */
  waitForQuota(command: Command, costBytes: number, call: CallContext): Promise<void> | undefined {
    return this.guard.waitForQuota(costBytes, call, () => this.#assertPermitted(command, call));
  }

  #assertPermitted(command: Command, call: CallContext): MaybePromise<void> {
    return this.credentials.authorize(
      call,
      (caller) => this.node.authorizer.assertCommand(command, caller),
      () => undefined,
    );
  }

  /**
   * Grants a lease. If the storage quota is exceeded or the TTL is too large, rejects without proposing the
   * grant to Raft.
   */
  async leaseGrant({ id, ttl }: LeaseGrantRequest, call: CallContext): Promise<LeaseGrantResponse> {
    const check = (caller: Caller | undefined): void => this.#assertMayGrant(caller);
    await this.guard.waitForQuota(leaseCostBytes, call, () =>
      this.credentials.authorize(call, check, () => undefined),
    );
    if (ttl > limits.leaseTtlSecondsMax) throw new RequestError("leaseTtlTooLarge");
    const lease = await this.credentials.authorize(call, check, (caller) =>
      this.node.leases.grant(id, ttl, caller, call),
    );
    if (call.audit !== undefined) call.audit.result = { id: String(lease.id) };
    return lease;
  }

  /** As in etcd, any user may grant leases. One without a role must not be able to fill the store with them. */
  #assertMayGrant(caller: Caller | undefined): void {
    const { authorizer, quotaUsedRatio } = this.node;
    authorizer.assertKnown(caller);
    if (caller === undefined || quotaUsedRatio < ROLELESS_QUOTA_SHARE) return;
    if (authorizer.users.user(caller.user)?.roles.length === 0) throw new RequestError("permissionDenied");
  }

  leaseRevoke(request: LeaseRevokeRequest, call: CallContext): ProposalResult<LeaseRevokeResponse> {
    return this.propose<"leaseRevoke">({ kind: "leaseRevoke", request }, call);
  }

  /**
   * Restarts a lease's TTL once, with the permission check of LeaseKeepAlive. Returns the TTL in seconds, or 0 if the
   * lease does not exist.
   */
  async leaseRenew(id: bigint, call: CallContext): Promise<number> {
    return await this.credentials.authorize(
      call,
      (caller) => this.node.authorizer.assertLease(id, caller),
      () => this.node.leases.renew(id),
    );
  }

  async leaseTimeToLive(
    { id, keys }: LeaseTimeToLiveRequest,
    call: CallContext,
  ): Promise<LeaseTimeToLiveResponse> {
    const response = await this.node.leases.timeToLive(id, keys);
    // The response may come from the leader and list keys that this member has not applied yet.
    await this.#authorizeInSlices(call, (caller) =>
      this.node.authorizer.assertReadKeys(response.keys, caller),
    );
    return response;
  }

  /**
   * Returns the ids of all leases. The caller must have permission to read all keys that are attached to
   * them.
   */
  async leases(call: CallContext): Promise<bigint[]> {
    const ids = await this.node.leases.list();
    await this.#authorizeInSlices(call, (caller) => this.node.authorizer.assertReadLeases(ids, caller));
    return ids;
  }

  /**
   * Runs a potentially long permission check. The check yields to the event loop periodically, so that it
   * does not block other requests.
   */
  async #authorizeInSlices(
    call: CallContext,
    check: (caller: Caller | undefined) => Steps<void>,
  ): Promise<void> {
    const caller = await this.credentials.identifyCaller(call);
    await runSliced(check(caller), () => this.#clock.timeSlices.next());
  }

  /** Returns the most recent change to a key that is still in the history. The read is linearizable. */
  async lastChange(key: ByteString, call: CallContext): Promise<LastChange | undefined> {
    await this.node.reads.waitForReadIndex();
    return await this.authorizeReadAt(createRangeRequest({ key }), call, () => this.node.kv.lastChange(key));
  }

  /** Adds a member to the cluster. If authentication is enabled, the caller must have the root role. */
  async memberAdd({ peerUrls, isLearner }: MemberAddRequest, call: CallContext): Promise<MemberAdded> {
    const urls = parsePeerUrls(peerUrls);
    return await this.asRoot(call, () => this.node.members.add(urls, isLearner, call));
  }

  async memberRemove(id: bigint, call: CallContext): Promise<Member[]> {
    return await this.asRoot(call, () => this.node.members.remove(id, call));
  }

  /**
   * Changes a member's peer URLs. They are validated here, whereas etcd accepts any text and then cannot
   * reach the member.
   */
  async memberUpdate({ id, peerUrls }: MemberUpdateRequest, call: CallContext): Promise<Member[]> {
    const urls = parsePeerUrls(peerUrls);
    return await this.asRoot(call, () => this.node.members.update(id, urls, call));
  }

  async memberPromote(id: bigint, call: CallContext): Promise<Member[]> {
    return await this.asRoot(call, () => this.node.members.promote(id, call));
  }

  /**
   * Returns the cluster's members. The caller needs no particular role. Unless `isLinearizable` is true, the
   * list is this member's local view and may be out of date.
   */
  async members(isLinearizable: boolean, call: CallContext): Promise<readonly Member[]> {
    if (isLinearizable) await this.node.reads.waitForReadIndex();
    return await this.credentials.authorize(
      call,
      (caller) => this.node.authorizer.assertAuthenticated(caller),
      () => this.node.state.membership.list(),
    );
  }

  /**
   * Runs the callback `work` if the caller has the root role or authentication is disabled. The role is
   * checked only once, against this member's local copy of the users and roles.
   */
  asRoot<T>(call: CallContext, work: () => MaybePromise<T>): MaybePromise<T> {
    return this.credentials.authorize(call, (caller) => this.node.authorizer.assertRoot(caller), work);
  }

  /**
   * Runs a serializable read, which needs no quorum.
   *
   * If the requested revision has not been applied here yet, this member tries to catch up with the leader.
   * It then retries the read once, whether or not it has caught up.
   */
  #readSerializable<T>(read: () => MaybePromise<T>): MaybePromise<T> {
    try {
      const result = read();
      return result instanceof Promise
        ? result.catch((error) => this.#retryFutureRevision(error, read))
        : result;
    } catch (error) {
      return this.#retryFutureRevision(error, read);
    }
  }

  #retryFutureRevision<T>(error: unknown, read: () => MaybePromise<T>): Promise<T> {
    if (!(error instanceof RequestError && error.code === "futureRevision")) throw error;
    return this.node.reads.waitForReadIndex().then(read, read);
  }
}

function isAlarmListing(command: Command): boolean {
  return command.kind === "alarm" && command.request.action === alarmAction.get;
}

const socketPattern = /^unixs?:\/\/[^\s\0]+$/;
const peerUrlPattern = /^(https?):\/\/(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]+):(\d{1,5})$/;

/**
 * Returns the URLs trimmed and sorted, which is how every member stores them.
 *
 * There must be at least one URL and no duplicates. Each is either an http or https URL with a host, a port
 * and no path, or a Unix socket URL.
 *
 * @throws RequestError `memberUrlsTooMany` or `memberUrlsInvalid`.
 */
export function parsePeerUrls(urls: readonly string[]): string[] {
  if (urls.length > limits.peerUrlsMax || urls.some((url) => url.length > limits.peerUrlCharactersMax))
    throw new RequestError("memberUrlsTooMany");
  const parsed = urls.map((url) => url.trim());
  const isDistinct = new Set(parsed.map((url) => url.toLowerCase())).size === parsed.length;
  if (parsed.length === 0 || !isDistinct || !parsed.every(isPeerUrl)) {
    throw new RequestError("memberUrlsInvalid");
  }
  return parsed.sort();
}

function isPeerUrl(url: string): boolean {
  if (socketPattern.test(url)) return true;
  const [, , host = "", port = ""] = peerUrlPattern.exec(url) ?? [];
  const isHost = host.startsWith("[") ? isIP(host.slice(1, -1)) === 6 : host !== "";
  return isHost && Number(port) >= 1 && Number(port) <= 65_535;
}
