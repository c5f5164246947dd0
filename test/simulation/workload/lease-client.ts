/** The lease workload of the simulation. Its histories are checked by test/support/checkers/lease.ts. */

import type {
  LeaseHistory,
  LeaseObservation,
  ModelResponse,
  ReportedTtl,
} from "../../support/checkers/index.ts";
import type { VirtualTime } from "../environment/virtual-time.ts";
import type { ClientSide } from "../members/seams.ts";
import type { Random } from "../random.ts";
import type { ClientTransport } from "./client-transport.ts";
import { CALL_TIMEOUT_MS, type Recorder, recorded } from "./kv-client.ts";
import { leaseId } from "./requests.ts";

interface OpenLease {
  readonly lease: string;
  readonly ttlSeconds: number;
  readonly grant: { callMs: number; returnMs: number };
  readonly reportedTtls: ReportedTtl[];
  readonly renewals: { callMs: number; returnMs: number; outcome: "renewed" | "gone" | "unknown" }[];
  readonly revokes: { callMs: number; returnMs: number }[];
  readonly observations: LeaseObservation[];
  readonly key: string;
}

/**
 * A client that holds one lease at a time. It grants the lease, attaches a key, renews the lease and checks
 * the key for a while, and then revokes the lease or lets it expire.
 */
export class LeaseClient {
  readonly #id: number;
  readonly #context: {
    readonly transport: ClientTransport;
    readonly time: VirtualTime;
    readonly recorder: Recorder;
  };
  readonly #random: Random;
  readonly #isOver: () => boolean;
  readonly leases: OpenLease[] = [];
  #count = 0;

  constructor(options: {
    readonly id: number;
    readonly transport: ClientTransport;
    readonly time: VirtualTime;
    readonly recorder: Recorder;
    readonly random: Random;
    readonly isOver: () => boolean;
  }) {
    this.#id = options.id;
    this.#context = options;
    this.#random = options.random;
    this.#isOver = options.isOver;
  }

  async run(): Promise<void> {
    while (!this.#isOver()) {
      await this.#context.transport.sleep(this.#random.around(500));
      if (!this.#isOver()) await this.#hold();
    }
  }

  /** Checks the keys of all leases once more. Call this after healing. */
  async checkAllKeys(): Promise<void> {
    for (const lease of this.leases) await this.#checkKey(lease);
  }

  histories(deletedAtMs: ReadonlyMap<string, number>): LeaseHistory[] {
    return this.leases.map((lease) => {
      const atMs = deletedAtMs.get(lease.key);
      const gone = atMs === undefined ? [] : [{ kind: "gone" as const, atMs }];
      return { ...lease, observations: [...lease.observations, ...gone] };
    });
  }

  async #hold(): Promise<void> {
    const { time, transport } = this.#context;
    const ttlSeconds = this.#random.between(2, 5);
    const lease = (0x1000 * this.#id + 1 + this.#count++).toString(16);
    const callMs = time.nowMs;
    const granted = await this.#do({ kind: "leaseGrant", lease, ttlSeconds });
    if (granted?.kind !== "done") return;
    const grant = { callMs, returnMs: time.nowMs };
    const seen = { renewals: [], revokes: [], reportedTtls: [], observations: [] };
    const open: OpenLease = { lease, ttlSeconds, grant, ...seen, key: `l${lease}` };
    this.leases.push(open);
    const value = `${this.#id}.${lease}`;
    await this.#do({
      kind: "txn",
      compares: [],
      success: [{ kind: "put", key: open.key, value, lease }],
      failure: [],
    });
    // Like a keep-alive stream, the client sends on schedule. If it waited for each response, a paused leader could block
    // it, and would then receive no call from it after being deposed.
    const calls: Promise<void>[] = [];
    for (let left = this.#random.below(6); left > 0 && !this.#isOver(); left--) {
      await transport.sleep(this.#random.fraction() * ttlSeconds * 900);
      if (this.#random.chance(0.7)) calls.push(this.#renew(open));
      if (this.#random.chance(0.5)) calls.push(this.#checkKey(open));
      if (this.#random.chance(0.3)) calls.push(this.#queryTtl(open));
      if (open.renewals.some(({ outcome }) => outcome === "gone")) break;
    }
    await Promise.all(calls);
    if (this.#random.chance(0.3)) await this.#revoke(open);
  }

  async #renew(open: OpenLease): Promise<void> {
    const { time, transport } = this.#context;
    const member = transport.pick(this.#random);
    if (member === undefined) return;
    const renewal = { callMs: time.nowMs, returnMs: Number.POSITIVE_INFINITY, outcome: "unknown" as const };
    const at = open.renewals.push(renewal) - 1;
    const outcome = await transport.call(
      member,
      (node) => node.leases.renew(leaseId(open.lease)),
      CALL_TIMEOUT_MS,
    );
    if (outcome.kind !== "completed") return;
    const result = outcome.value > 0 ? "renewed" : "gone";
    open.renewals[at] = { ...renewal, returnMs: time.nowMs, outcome: result };
  }

  async #queryTtl(open: OpenLease): Promise<void> {
    const { time, transport } = this.#context;
    const member = transport.pick(this.#random);
    if (member === undefined) return;
    const callMs = time.nowMs;
    const work = (node: ClientSide) => node.leases.timeToLive(leaseId(open.lease), false);
    const outcome = await transport.call(member, work, CALL_TIMEOUT_MS);
    if (outcome.kind !== "completed") return;
    const { ttl, grantedTtl } = outcome.value;
    // A negative TTL means that the lease has expired, but its pending revocation may still fail.
    if (grantedTtl === 0) open.observations.push({ kind: "gone", atMs: time.nowMs });
    else open.reportedTtls.push({ callMs, ttlSeconds: Math.max(0, ttl) });
  }

  async #checkKey(open: OpenLease): Promise<void> {
    const callMs = this.#context.time.nowMs;
    const seen = await this.#do({ kind: "range", key: open.key, rangeEnd: "", revision: 0 });
    if (seen?.kind !== "range") return;
    // A missing key proves nothing, because its put may have failed.
    if (seen.kvs.length > 0) open.observations.push({ kind: "alive", atMs: callMs });
  }

  async #revoke(open: OpenLease): Promise<void> {
    const revoke = { callMs: this.#context.time.nowMs, returnMs: Number.POSITIVE_INFINITY };
    open.revokes.push(revoke);
    const done = await this.#do({ kind: "leaseRevoke", lease: open.lease });
    if (done !== undefined) revoke.returnMs = this.#context.time.nowMs;
  }

  #do(request: Parameters<typeof recorded>[3]): Promise<ModelResponse | undefined> {
    return recorded(this.#context, this.#id, this.#random, request);
  }
}
