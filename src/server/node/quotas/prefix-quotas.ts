/**
 * Enforces the quotas per prefix on the commands that this member proposes. `Proposer.submitCommand` passes every
 * command through here while a quota exists. See "Quotas per prefix" in ../DESIGN.md.
 */

import type { QuotaStatus } from "../../../codec/index.ts";
import { prefixText, type QuotaResource, quotaResources } from "../../../lib/api/quota.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import type { Series } from "../../../lib/metrics/metrics.ts";
import { type Command, encodeProposed, specOf } from "../../state/index.ts";
import { Pending } from "../../util/pending.ts";
import type { MemberNode } from "../node.ts";
import type { ClientCall } from "../types.ts";
import { canWriteOutside, type Growth, putsOf } from "./growth.ts";
import { PrefixGate, type Write } from "./prefix-gate.ts";

/** Memory that a waiting write holds besides its request, in bytes. */
const WAITING_WRITE_BYTES = 4_096;
/** Share of the memory for waiting writes that one prefix may take, so that a flood does not block the others. */
const WAITING_SHARE_PER_PREFIX = 1 / 4;
/** Maximum time that `list` waits for a count. */
const LIST_WAIT_MS = 1_000;

/** What a write needs under one prefix. */
interface Claim {
  readonly gate: PrefixGate;
  readonly worst: Growth;
}

type Propose = (command: Command) => Pending<unknown>;

export class PrefixQuotas {
  readonly #node: MemberNode;
  readonly #gates = new Map<ByteString, PrefixGate>();
  readonly #rejections: Series;
  #waitingBytes = 0;
  #counting: Promise<void> | undefined;
  /** The claims of proposals that failed without a result, and that other members may have applied. */
  #uncertain: Claim[] = [];
  #isCatchingUp = false;

  constructor(node: MemberNode) {
    this.#node = node;
    this.#rejections = node.metrics.counter(
      "metastore_prefix_quota_rejections_total",
      "Number of writes that this member has rejected because they would exceed the quota of a prefix.",
    );
    node.metrics.gaugeFrom(
      "metastore_prefix_quota_used",
      "Usage of each limited resource (keys, bytes or history) of each prefix that has a quota. While authentication is enabled, only the fullest prefix of each resource is reported, with an empty label.",
      () => this.#samples().map(({ labels, used }) => ({ labels, value: used })),
      ["prefix", "resource"],
    );
    node.metrics.gaugeFrom(
      "metastore_prefix_quota_used_ratio",
      "Each series of metastore_prefix_quota_used as a fraction of its limit.",
      () => this.#samples().map(({ labels, ratio }) => ({ labels, value: ratio })),
      ["prefix", "resource"],
    );
  }

  /** The metrics need no credentials, so they must not reveal a part of a key while authentication is enabled. */
  #samples() {
    const statuses = this.#statuses().filter(({ isCounting }) => !isCounting);
    const isAnonymous = this.#node.authorizer.users.isEnabled;
    return quotaResources.flatMap(({ name, used, max }: QuotaResource) => {
      const samples = statuses
        .filter(({ rule }) => rule[max] > 0)
        .map((status) => ({
          labels: { prefix: isAnonymous ? "" : prefixText(status.rule.prefix), resource: name },
          used: status[used],
          ratio: status[used] / status.rule[max],
        }));
      if (!isAnonymous) return samples;
      return samples.sort((left, right) => right.ratio - left.ratio).slice(0, 1);
    });
  }

  /** Returns every quota with its usage on this member, after a short wait for the prefixes that are not counted yet. */
  async list(): Promise<QuotaStatus[]> {
    this.#countIfDue();
    if (this.#counting === undefined) return this.#statuses();
    const late = Promise.withResolvers<false>();
    const timer = this.#node.clock.after(LIST_WAIT_MS, () => late.resolve(false));
    while (this.#counting !== undefined && (await Promise.race([this.#counting, late.promise])) !== false)
      this.#countIfDue();
    timer.cancel();
    return this.#statuses();
  }

  #statuses(): QuotaStatus[] {
    return (this.#node.state.quotas.stored?.rules ?? []).map((rule) => {
      const { counted, keys, liveBytes, historyBytes } = this.#node.kv.usage.find(rule.prefix)!;
      return counted === "all"
        ? { rule, isCounting: false, keys, liveBytes, historyBytes }
        : { rule, isCounting: true, keys: 0, liveBytes: 0, historyBytes: 0 };
    });
  }

  /** Starts a count that is due, and lets waiting writes time out. Call this once more when the member stops. */
  tick(): void {
    this.#countIfDue();
    this.#wakeAll();
    for (const [prefix, gate] of this.#gates) if (gate.isUnused) this.#gates.delete(prefix);
    if (this.#uncertain.length > 0 && !this.#isCatchingUp) void this.#releaseUncertain();
  }

  #wakeAll(): void {
    for (const gate of this.#gates.values()) gate.wake();
  }

  #countIfDue(): void {
    const node = this.#node;
    if (this.#counting !== undefined || node.isEnded || !node.kv.usage.isCountDue) return;
    this.#counting = node.kv.usage
      .count(() => this.#wakeAll())
      .catch((error: Error) => {
        // After a snapshot has replaced the store, the next tick starts another count.
        if (!(error instanceof RequestError) && !node.isEnded) node.fail(error);
      })
      .finally(() => {
        this.#counting = undefined;
      });
  }

  /**
   * Calls `propose` if the quotas admit the command, immediately if possible. The result rejects with RequestError
   * `quotaExceeded`, or with `tooManyRequests` if the command cannot wait for its turn.
   */
  submit(
    command: Command,
    labelBytes: number,
    call: ClientCall | undefined,
    propose: Propose,
  ): Pending<unknown> {
    const { clock, requestTimeoutMs } = this.#node;
    const operations = specOf(command).keyOperations(command);
    const write = { operations, labelBytes, call, deadlineMs: clock.nowMs() + requestTimeoutMs };
    const claims = this.#claimsOf(write);
    if (claims.length === 0) return propose(command);
    const result = new Pending<unknown>();
    if (claims.every(({ gate, worst }) => gate.isOpenFor(worst))) {
      for (const { gate, worst } of claims) gate.reserve(worst);
      this.#propose(command, claims, propose, result);
    } else {
      this.#admit(command, write, claims, propose, result).catch((error: Error) => result.reject(error));
    }
    return result;
  }

  /** Returns the claims in ascending order of prefix, so that two writes cannot wait for each other. */
  #claimsOf(write: Write): Claim[] {
    const prefixes = new Set<ByteString>();
    for (const { key } of putsOf(write.operations)) {
      const usage = this.#node.kv.usage.find(key);
      if (usage !== undefined) prefixes.add(usage.prefix);
    }
    return [...prefixes].sort().map((prefix) => {
      const gate = this.#gates.get(prefix) ?? new PrefixGate(this.#node, prefix);
      this.#gates.set(prefix, gate);
      return { gate, worst: gate.worstGrowthOf(write) };
    });
  }

  async #admit(command: Command, write: Write, claims: Claim[], propose: Propose, result: Pending<unknown>) {
    this.#countIfDue();
    const sizeBytes = WAITING_WRITE_BYTES + encodeProposed({ id: noId, command }).length;
    const reserved: Claim[] = [];
    const errors = new Map<ByteString, RequestError>();
    try {
      for (const claim of claims) {
        const error = await this.#waitAt(claim, write, sizeBytes);
        if (error === undefined) reserved.push(claim);
        else errors.set(claim.gate.prefix, error);
      }
      const [error] = errors.values();
      const fullPrefixes = [...errors.keys()];
      if (error !== undefined) {
        // Only the state machine knows which branches a transaction takes.
        if (command.kind !== "txn" || !canWriteOutside(write.operations, fullPrefixes))
          throw this.#counted(error);
        command = { kind: "restrictedTxn", request: command.request, fullPrefixes };
      }
      this.#propose(command, reserved.splice(0), propose, result, error);
    } finally {
      this.#release(reserved);
    }
  }

  /** Reserves a claim and resolves with undefined, or resolves with the reason for rejecting it. */
  async #waitAt({ gate, worst }: Claim, write: Write, sizeBytes: number): Promise<RequestError | undefined> {
    const { proposalBytes } = this.#node.settings.memory;
    const isFull =
      this.#waitingBytes >= proposalBytes || gate.waitingBytes >= proposalBytes * WAITING_SHARE_PER_PREFIX;
    if (isFull) return new RequestError("tooManyRequests");
    this.#waitingBytes += sizeBytes;
    gate.waitingBytes += sizeBytes;
    try {
      const error = await gate.admit(write, worst);
      // The client may have deleted keys or raised the quota through a member that is ahead of this one.
      return error?.code === "quotaExceeded" && (await this.#catchUp())
        ? await gate.admit(write, worst)
        : error;
    } finally {
      this.#waitingBytes -= sizeBytes;
      gate.waitingBytes -= sizeBytes;
    }
  }

  /** Resolves with whether this member has applied everything that was committed before the call. */
  async #catchUp(): Promise<boolean> {
    try {
      await this.#node.reads.waitForReadIndex();
      return true;
    } catch (error) {
      if (error instanceof RequestError) return false;
      throw error;
    }
  }

  /**
   * Proposes a command, and releases its claims once the usage includes it.
   * @param restriction - The error to report if the state machine rejects a restricted transaction.
   */
  #propose(
    command: Command,
    claims: readonly Claim[],
    propose: Propose,
    result: Pending<unknown>,
    restriction?: RequestError,
  ): void {
    let proposal: Pending<unknown>;
    try {
      proposal = propose(command);
    } catch (error) {
      this.#release(claims);
      throw error;
    }
    proposal.listen({
      onValue: (value) => {
        this.#release(claims);
        result.resolve(value);
      },
      onError: (error) => {
        const isRejected = error instanceof RequestError && error.kind === "request";
        if (isRejected) this.#release(claims);
        else this.#uncertain.push(...claims);
        const isRestricted = isRejected && error.code === "quotaExceeded" && restriction !== undefined;
        result.reject(isRestricted ? this.#counted(restriction) : error);
      },
    });
  }

  #counted(error: RequestError): RequestError {
    if (error.code === "quotaExceeded") this.#rejections.value++;
    return error;
  }

  #release(claims: readonly Claim[]): void {
    for (const { gate, worst } of claims) gate.release(worst);
  }

  /** Without this wait, a member that lags behind could admit its share again after every request timeout. */
  async #releaseUncertain(): Promise<void> {
    const claims = this.#uncertain.splice(0);
    this.#isCatchingUp = true;
    if (await this.#catchUp()) this.#release(claims);
    else this.#uncertain = [...this.#uncertain, ...claims];
    this.#isCatchingUp = false;
  }
}

const noId = { proposer: 0n, incarnationId: 0, sequence: 0 };
