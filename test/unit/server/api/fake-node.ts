import type {
  AlarmMember,
  LeaseGrantResponse,
  LeaseTimeToLiveResponse,
  Member,
} from "../../../../src/codec/index.ts";
import { alarmAction, alarmType } from "../../../../src/codec/index.ts";
import type { MaybePromise } from "../../../../src/lib/async/maybe-promise.ts";
import { Pending } from "../../../../src/lib/async/pending.ts";
import { runSync } from "../../../../src/lib/async/time-slicing.ts";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { RequestError } from "../../../../src/lib/errors.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { createStatusReport } from "../../../../src/server/api/services/maintenance/status-report.ts";
import type { Caller } from "../../../../src/server/auth/index.ts";
import { Lessor } from "../../../../src/server/lease/index.ts";
import {
  putCost,
  readSetOfDeleteRange,
  readSetOfPut,
  readSetOfTxn,
  Store,
  txnCost,
  watchSourceOf,
} from "../../../../src/server/mvcc/index.ts";
import type { ApplyResults, ClientCall, MemberAdded, ServerNode } from "../../../../src/server/node/index.ts";
import { emptyConfState } from "../../../../src/server/raft/index.ts";
import { Authorizer } from "../../../../src/server/state/authorizer.ts";
import { type Command, CommitTimes, StateMachine } from "../../../../src/server/state/index.ts";
import { type Engine, MemoryEngine, type PrefetchRequest } from "../../../../src/server/storage/index.ts";
import { WatchHub, watchCatchUpLimits } from "../../../../src/server/watch/index.ts";

function member(id: bigint): Member {
  return {
    id,
    name: `m${id}`,
    peerUrls: [`http://127.0.0.${id % 200n}:2380`],
    clientUrls: ["http://127.0.0.1:2379"],
    isLearner: false,
  };
}

/** A ServerNode without Raft. Commands are applied immediately to a real store, watch hub and lessor. */
export class FakeNode implements ServerNode {
  readonly memberId: bigint;
  readonly clusterId = 0x0123_4567_89ab_cdefn;
  readonly name = "fake";
  term = 3;
  leaderId: bigint;
  isLearner = false;
  diskStall: ServerNode["diskStall"];
  raftIndex = 7;
  appliedIndex = 6;
  clusterVersion = 0;
  quotaBytes = Number.MAX_SAFE_INTEGER;
  readonly commands: Command[] = [];
  /** Deliberately unsorted, because ServerNode guarantees no order. */
  memberList: Member[];
  /** The membership changes and leadership transfers that were requested. */
  readonly changes: (readonly [string, ...unknown[]])[] = [];
  /** If set, every membership change and leadership transfer rejects with this error. */
  changeError: Error | undefined;
  readonly activeAlarms: AlarmMember[] = [];
  barriers = 0;
  defragments = 0;
  compactionWaits = 0;
  /** Thrown by the next propose. */
  proposeError: Error | undefined;
  /** If set, `readBarrier` rejects with this error. */
  barrierError: Error | undefined;

  readonly #leases = new Lessor();
  readonly authorizer = new Authorizer(this.#leases);
  readonly #clock = new SystemClock();
  readonly kv: Store;
  readonly commitTimes: CommitTimes;
  readonly watchHub: WatchHub;

  constructor(memberId = 0xfedc_ba98_7654_3210n, engine: Engine = new MemoryEngine()) {
    this.memberId = memberId;
    this.leaderId = memberId;
    this.memberList = [9n, 0xfedc_ba98_7654_3210n, 2n].map(member);
    this.kv = new Store({
      engine,
      leases: this.#leases,
      yieldControl: () => new Promise((resolve) => setImmediate(resolve)),
    });
    this.watchHub = new WatchHub({
      source: watchSourceOf(this.kv, engine),
      clock: this.#clock,
      prng: createPrng(1),
      progressIntervalMs: 600_000,
      catchUp: watchCatchUpLimits,
    });
    this.commitTimes = new CommitTimes(this.kv);
    this.kv.onCommit(this.watchHub.notify);
    this.#leases.promote(this.#clock.nowMs());
  }

  async propose<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Promise<ApplyResults[K]> {
    if (call?.isAbandoned) throw new RequestError("timeout");
    this.commands.push(command);
    const error = this.proposeError;
    this.proposeError = undefined;
    if (error) throw error;
    if (this.kv.loader !== undefined) await this.kv.loader.load(this.#readSetOf(command));
    this.authorizer.assertCommand(command, caller);
    // The result matches the command's kind, but the compiler cannot follow K through the switch.
    return (await this.#apply(command)) as ApplyResults[K];
  }

  submitCommand<K extends Command["kind"]>(
    command: Extract<Command, { kind: K }>,
    caller?: Caller,
    call?: ClientCall,
  ): Pending<ApplyResults[K]> {
    const pending = new Pending<ApplyResults[K]>();
    this.propose<K>(command, caller, call).then(
      (result) => pending.resolve(result),
      (error) => pending.reject(error),
    );
    return pending;
  }

  async readBarrier(): Promise<void> {
    this.barriers++;
    if (this.barrierError) throw this.barrierError;
  }

  quotaRejections = 0;

  get quotaUsedRatio(): number {
    return this.usedBytes / this.quotaBytes;
  }

  get chargedBytes(): number {
    return this.usedBytes;
  }

  get usedBytes(): number {
    return this.kv.stats().sizeBytes;
  }

  fitsQuota(costBytes: number): boolean {
    return this.usedBytes + costBytes < this.quotaBytes;
  }

  alarms(): AlarmMember[] {
    return [...this.activeAlarms];
  }

  members(): Member[] {
    return [...this.memberList];
  }

  async memberAdd(peerUrls: readonly string[], isLearner: boolean): Promise<MemberAdded> {
    const member = { id: 77n, name: "", peerUrls: [...peerUrls], clientUrls: [], isLearner };
    const members = await this.#changeMembers(["add", peerUrls, isLearner], (list) => [...list, member]);
    return { member, members };
  }

  memberRemove(id: bigint): Promise<Member[]> {
    return this.#changeMembers(["remove", id], (list) => list.filter((member) => member.id !== id));
  }

  memberUpdate(id: bigint, peerUrls: readonly string[]): Promise<Member[]> {
    return this.#changeMembers(["update", id, peerUrls], (list) =>
      list.map((member) => (member.id === id ? { ...member, peerUrls: [...peerUrls] } : member)),
    );
  }

  memberPromote(id: bigint): Promise<Member[]> {
    return this.#changeMembers(["promote", id], (list) =>
      list.map((member) => (member.id === id ? { ...member, isLearner: false } : member)),
    );
  }

  /** Only this member responds, because it has no connections. */
  wallMsOf(): Promise<number> {
    return Promise.reject(new RequestError("timeoutConnectionLost"));
  }

  statusReportOf(member: bigint, _timeoutMs: number): Promise<Uint8Array> {
    if (member !== this.memberId) return Promise.reject(new RequestError("timeoutConnectionLost"));
    return createStatusReport(this, async () => "");
  }

  isConnectedTo(_peer: bigint): boolean {
    return false;
  }

  async moveLeader(target: bigint): Promise<void> {
    this.changes.push(["moveLeader", target]);
    if (this.changeError) throw this.changeError;
    this.leaderId = target;
  }

  /** Applies a membership change. Unlike a real member, it checks only that the member id exists. */
  async #changeMembers(
    change: readonly [string, ...unknown[]],
    apply: (members: Member[]) => Member[],
  ): Promise<Member[]> {
    this.changes.push(change);
    if (this.changeError) throw this.changeError;
    const id = change[1];
    if (typeof id === "bigint" && !this.memberList.some((member) => member.id === id)) {
      throw new RequestError("memberNotFound");
    }
    this.memberList = apply(this.memberList);
    return this.members();
  }

  async leaseGrant(id: bigint, ttl: number, caller?: Caller): Promise<LeaseGrantResponse> {
    const chosen = id === 0n ? 4_242n : id;
    const { leaseTimeMs } = this.#leases;
    const grant = { kind: "leaseGrant", id: chosen, ttl: Math.max(2, ttl), leaseTimeMs } as const;
    return this.propose<"leaseGrant">(grant, caller);
  }

  async leaseRenew(id: bigint): Promise<number> {
    const nowMs = this.#clock.nowMs();
    let outcome = this.#leases.renew(id, nowMs);
    if (outcome.kind === "needsFloat") {
      this.#leases.float([id]);
      outcome = this.#leases.renew(id, nowMs);
    }
    return outcome.kind === "renewed" ? outcome.ttlSeconds : 0;
  }

  async leaseTimeToLive(id: bigint, keys: boolean): Promise<LeaseTimeToLiveResponse> {
    const found = this.#leases.timeToLive(id, this.#clock.nowMs(), keys);
    return {
      header: undefined,
      id,
      ttl: found?.ttlSeconds ?? -1,
      grantedTtl: found?.grantedTtlSeconds ?? 0,
      keys: found?.keys ?? [],
    };
  }

  async leases(): Promise<bigint[]> {
    return runSync(this.#leases.leases(this.#clock.nowMs()));
  }

  get leaseCount(): number {
    return this.#leases.size;
  }

  async compactionFinished(): Promise<void> {
    this.compactionWaits++;
  }

  /** Number of snapshots that are open. */
  openSnapshots = 0;

  openView() {
    const state = new StateMachine(this.kv, this.#leases).openView();
    this.openSnapshots++;
    const close = (): void => {
      this.openSnapshots--;
      state.close();
    };
    const metadata = {
      index: this.appliedIndex,
      term: this.term,
      confState: { ...emptyConfState, voters: this.memberList.map(({ id }) => id) },
    };
    return { metadata, state: { ...state, close } };
  }

  async defragment(): Promise<void> {
    this.defragments++;
  }

  #readSetOf(command: Command): PrefetchRequest[] {
    if (command.kind === "put") return readSetOfPut(command.request);
    if (command.kind === "deleteRange")
      return readSetOfDeleteRange(command.request, this.kv.deletesPerSliceMax);
    const { compactRevision } = this.kv;
    return command.kind === "txn" ? readSetOfTxn(command.request, { compactRevision }) : [];
  }

  #apply(command: Command): MaybePromise<ApplyResults[keyof ApplyResults]> {
    const isFull = this.activeAlarms.some((alarm) => alarm.alarm === alarmType.noSpace);
    const header = () => ({ clusterId: 0n, memberId: 0n, revision: this.kv.currentRevision, raftTerm: 0 });
    switch (command.kind) {
      case "put":
        if (isFull && putCost(command.request) > 0) throw new RequestError("noSpace");
        return this.kv.put(command.request);
      case "deleteRange":
        return this.kv.deleteRange(command.request);
      case "txn":
        if (isFull && txnCost(command.request) > 0) throw new RequestError("noSpace");
        return this.kv.txn(command.request);
      case "compaction":
        this.kv.compact(command.request.revision);
        return { header: header() };
      case "leaseGrant":
        this.#leases.grant(command.id, command.ttl, command.leaseTimeMs);
        return { header: header(), id: command.id, ttl: command.ttl, error: "" };
      case "leaseRevoke":
        this.kv.deleteKeys(this.#leases.keysOf(command.request.id) ?? []);
        this.#leases.revoke(command.request.id);
        return { header: header() };
      case "alarm":
        return this.#applyAlarm(command.request);
      case "auth":
        this.authorizer.users.apply(command.change);
        return { header: header() };
      case "leaseTick":
      case "leaseFloat":
      case "memberAttributes":
        return undefined;
    }
  }

  #applyAlarm(request: { action: number; memberId: bigint; alarm: number }): AlarmMember[] {
    const { memberId, alarm } = request;
    if (request.action === alarmAction.get) return this.alarms();
    const index = this.activeAlarms.findIndex((each) => each.memberId === memberId && each.alarm === alarm);
    if (request.action === alarmAction.activate) {
      if (index < 0) this.activeAlarms.push({ memberId, alarm });
      return [{ memberId, alarm }];
    }
    return index < 0 ? [] : this.activeAlarms.splice(index, 1);
  }
}
