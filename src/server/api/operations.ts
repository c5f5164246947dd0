import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
  Member,
  MemberAddRequest,
  MemberUpdateRequest,
  PutRequest,
  PutResponse,
  RangeRequest,
  TxnRequest,
  TxnResponse,
} from "../../codec/index.ts";
import type { MaybePromise } from "../../lib/async/maybe-promise.ts";
import type { Pending } from "../../lib/async/pending.ts";
import { runSliced, type Steps } from "../../lib/async/time-slicing.ts";
import { type ByteString, EMPTY } from "../../lib/bytes.ts";
import { type Clock, yieldToEventLoop } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { Caller, KeyRange } from "../auth/index.ts";
import {
  assertValidDeleteRange,
  assertValidPut,
  assertValidRange,
  assertValidTxn,
  isReadOnlyTxn,
  isSerializableTxn,
  type LastChange,
  leaseCostBytes,
  putCost,
  txnCost,
} from "../mvcc/index.ts";
import type { ApplyResults, MemberAdded, ServerNode } from "../node/index.ts";
import type { Command } from "../state/index.ts";
import { type AuthenticationSettings, Credentials } from "./credentials/credentials.ts";
import { parsePeerUrls } from "./peer-urls.ts";
import { Guard, type GuardOptions } from "./request-checks.ts";
import type { CallContext } from "./transport/transport.ts";

/** What the log will say. A promise where more than the log is waited for. */
export type ProposalResult<T> = Pending<T> | Promise<T>;

/** The answer, with what `convert` makes of it. */
export function mapResult<T, U>(
  answer: ProposalResult<T>,
  convert: (value: T) => MaybePromise<U>,
): Pending<MaybePromise<U>> | Promise<U> {
  return answer instanceof Promise ? answer.then(convert) : answer.map(convert);
}

export interface OperationsOptions extends GuardOptions {
  readonly authentication: AuthenticationSettings;
  /** Operations per list of a transaction (--max-txn-ops). */
  readonly txnOpsMax: number;
}

/**
 * The one door to keys, leases and members for whatever speaks with clients: gRPC and plain HTTP decode, ask here, and encode. Each
 * request passes the guard, the quota, the rules of its shape (errors.md section 2) and what its caller may do, then goes to the
 * log or the local store. Answers have the revision alone in their header (`completeHeader`). Failures are RequestError or StatusError.
 */
export class Operations {
  readonly node: ServerNode;
  readonly guard: Guard;
  readonly credentials: Credentials;
  readonly #txnOpsMax: number;
  readonly #clock: Clock;

  /** Throws UsageError for keys of tokens that are of no use. */
  constructor(node: ServerNode, options: OperationsOptions) {
    this.node = node;
    this.guard = new Guard(node, options);
    this.credentials = Credentials.of(node, options.authentication, options.clock);
    this.#txnOpsMax = options.txnOpsMax;
    this.#clock = options.clock;
  }

  /** `read` answers from the local store, once that may be done. */
  range<T>(request: RangeRequest, call: CallContext, read: () => MaybePromise<T>): MaybePromise<T> {
    call.audit?.setRequest(request);
    this.guard.admit(call, request.serializable);
    assertValidRange(request);
    const permitted = () => this.read(request, call, read);
    return request.serializable ? this.#readHere(permitted) : this.node.readBarrier().then(permitted);
  }

  /** As `read`, for one part of a RangeStream. A serializable request waits for its revision, as in `range`. */
  readPart<T>(request: RangeRequest, call: CallContext, read: () => MaybePromise<T>): MaybePromise<T> {
    const permitted = () => this.read(request, call, read);
    return request.serializable ? this.#readHere(permitted) : permitted();
  }

  /** `read`, for a caller who may read the range. */
  read<T>(range: KeyRange, call: CallContext, read: () => MaybePromise<T>): MaybePromise<T> {
    const { authorizer } = this.node;
    return this.credentials.admit(call, (caller) => authorizer.assertRead(range, caller), read);
  }

  put(request: PutRequest, call: CallContext): ProposalResult<PutResponse> {
    call.audit?.setRequest(request);
    this.guard.admit(call, false);
    const command = { kind: "put", request } as const;
    const refusal = this.guard.refuseByQuota(putCost(request), () => this.#assertCommand(command, call));
    if (refusal !== undefined) return refusal;
    assertValidPut(request);
    return this.propose<"put">(command, call);
  }

  deleteRange(request: DeleteRangeRequest, call: CallContext): ProposalResult<DeleteRangeResponse> {
    call.audit?.setRequest(request);
    this.guard.admit(call, false);
    assertValidDeleteRange(request);
    return this.propose<"deleteRange">({ kind: "deleteRange", request }, call);
  }

  /** One that only reads is answered by `read`, as a range is; `answer` makes the same of what a write has come to. */
  txn<T>(
    request: TxnRequest,
    call: CallContext,
    read: () => MaybePromise<T>,
    answer: (response: TxnResponse) => MaybePromise<T>,
  ): Pending<MaybePromise<T>> | MaybePromise<T> {
    call.audit?.setRequest(request);
    this.guard.admit(call, false);
    const command = { kind: "txn", request } as const;
    const refusal = this.guard.refuseByQuota(txnCost(request), () => this.#assertCommand(command, call));
    if (refusal !== undefined) return refusal;
    assertValidTxn(request, this.#txnOpsMax);
    if (!isReadOnlyTxn(request)) {
      const assertAffordable = () => this.node.kv.assertAffordable(request);
      return mapResult(this.propose<"txn">(command, call, assertAffordable), answer);
    }
    const { authorizer } = this.node;
    const permitted = () =>
      this.credentials.admit(
        call,
        (caller) => authorizer.assertReadTxn(request, caller),
        () => {
          call.audit?.setExecuted();
          return read();
        },
      );
    return isSerializableTxn(request) ? this.#readHere(permitted) : this.node.readBarrier().then(permitted);
  }

  /** The answer of the log to a command that its caller may give. `assertPossible` tells of the keys, and is asked for them alone. */
  propose<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    call: CallContext,
    assertPossible = (): void => {},
  ): ProposalResult<ApplyResults[K]> {
    const { authorizer } = this.node;
    if (!authorizer.users.isEnabled) {
      assertPossible();
      const proposal = this.node.submitCommand<K>(command, undefined, call);
      return call.audit?.track(proposal) ?? proposal;
    }
    // Here to spare the log what it would refuse; what counts is what it says itself.
    return this.credentials.admit(
      call,
      (caller) => authorizer.assertCommand(command, caller),
      (caller): MaybePromise<ApplyResults[K]> => {
        assertPossible();
        const proposal = this.node.submitCommand<K>(command, caller, call);
        return call.audit?.track(proposal) ?? proposal.promise();
      },
    ) as ProposalResult<ApplyResults[K]>;
  }

  #assertCommand(command: Command, call: CallContext): MaybePromise<void> {
    const { authorizer } = this.node;
    return this.credentials.admit(
      call,
      (caller) => authorizer.assertCommand(command, caller),
      () => undefined,
    );
  }

  /** Throws leaseTtlTooLarge and noSpace before anything is proposed. */
  async leaseGrant({ id, ttl }: LeaseGrantRequest, call: CallContext): Promise<LeaseGrantResponse> {
    call.audit?.setRequest({ id, ttl });
    this.guard.admit(call, false);
    const check = (caller: Caller | undefined): void => this.node.authorizer.assertKnown(caller);
    await this.guard.refuseByQuota(leaseCostBytes, () =>
      this.credentials.admit(call, check, () => undefined),
    );
    if (ttl > limits.leaseTtlSecondsMax) throw new RequestError("leaseTtlTooLarge");
    const lease = await this.credentials.admit(call, check, (caller) =>
      this.node.leaseGrant(id, ttl, caller, call),
    );
    if (call.audit !== undefined) call.audit.result = { id: String(lease.id) };
    return lease;
  }

  leaseRevoke(request: LeaseRevokeRequest, call: CallContext): ProposalResult<LeaseRevokeResponse> {
    call.audit?.setRequest(request);
    this.guard.admit(call, false);
    return this.propose<"leaseRevoke">({ kind: "leaseRevoke", request }, call);
  }

  async leaseTimeToLive(
    { id, keys }: LeaseTimeToLiveRequest,
    call: CallContext,
  ): Promise<LeaseTimeToLiveResponse> {
    call.audit?.setRequest({ id, keys });
    this.guard.admit(call, false);
    const response = await this.node.leaseTimeToLive(id, keys);
    // The answer may have come from the leader, with keys that this member has not seen yet.
    await this.#assertOverTurns(call, (caller) => this.node.authorizer.assertReadKeys(response.keys, caller));
    return response;
  }

  /** The ids of all leases, for a caller who may read all their keys. */
  async leases(call: CallContext): ReturnType<ServerNode["leases"]> {
    this.guard.admit(call, false);
    const ids = await this.node.leases();
    await this.#assertOverTurns(call, (caller) => this.node.authorizer.assertReadLeases(ids, caller));
    return ids;
  }

  /** Holds who calls against permissions, which may take many turns. */
  async #assertOverTurns(
    call: CallContext,
    check: (caller: Caller | undefined) => Steps<void>,
  ): Promise<void> {
    const caller = await this.credentials.callerOf(call);
    await runSliced(check(caller), () => yieldToEventLoop(this.#clock));
  }

  /** KvReader.lastChange, linearizable. */
  async lastChange(key: ByteString, call: CallContext): Promise<LastChange | undefined> {
    this.guard.admit(call, false);
    await this.node.readBarrier();
    return await this.read({ key, rangeEnd: EMPTY }, call, () => this.node.kv.lastChange(key));
  }

  /** As the whole cluster's: of a caller who is root. */
  async memberAdd({ peerUrls, isLearner }: MemberAddRequest, call: CallContext): Promise<MemberAdded> {
    call.audit?.setRequest({ peerUrls, isLearner });
    this.guard.admit(call, false);
    const urls = parsePeerUrls(peerUrls);
    return await this.asRoot(call, () => this.node.memberAdd(urls, isLearner, call));
  }

  async memberRemove(id: bigint, call: CallContext): Promise<Member[]> {
    call.audit?.setRequest({ id });
    this.guard.admit(call, false);
    return await this.asRoot(call, () => this.node.memberRemove(id, call));
  }

  /** etcd takes any text for a URL here, and is then unable to reach the member. */
  async memberUpdate({ id, peerUrls }: MemberUpdateRequest, call: CallContext): Promise<Member[]> {
    call.audit?.setRequest({ id, peerUrls });
    this.guard.admit(call, false);
    const urls = parsePeerUrls(peerUrls);
    return await this.asRoot(call, () => this.node.memberUpdate(id, urls, call));
  }

  async memberPromote(id: bigint, call: CallContext): Promise<Member[]> {
    call.audit?.setRequest({ id });
    this.guard.admit(call, false);
    return await this.asRoot(call, () => this.node.memberPromote(id, call));
  }

  /** For any user. Unless `isLinearizable`, as this member knows them. */
  async members(isLinearizable: boolean, call: CallContext): Promise<readonly Member[]> {
    this.guard.admit(call, false);
    if (isLinearizable) await this.node.readBarrier();
    return await this.credentials.admit(
      call,
      (caller) => this.node.authorizer.assertKnown(caller),
      () => this.node.members(),
    );
  }

  /** For what does not go through the log, where it would be held against permissions: by what this member knows of them. */
  asRoot<T>(call: CallContext, work: () => MaybePromise<T>): MaybePromise<T> {
    return this.credentials.admit(call, (caller) => this.node.authorizer.assertRoot(caller), work);
  }

  /**
   * A read without a quorum. A client that has its revision from another member is not wrong, this member is behind:
   * it is a future one only if a quorum says so, or none answers.
   */
  #readHere<T>(read: () => MaybePromise<T>): MaybePromise<T> {
    try {
      const answer = read();
      return answer instanceof Promise ? answer.catch((error) => this.#readBehind(error, read)) : answer;
    } catch (error) {
      return this.#readBehind(error, read);
    }
  }

  #readBehind<T>(error: unknown, read: () => MaybePromise<T>): Promise<T> {
    if (!(error instanceof RequestError && error.code === "futureRevision")) throw error;
    return this.node.readBarrier().then(read, read);
  }
}
