import type { ModelRequest, ModelResponse, WriteOrRead } from "../../support/checkers/index.ts";
import type { SimDiskDatabase } from "../environment/disk-database.ts";
import type { VirtualTime } from "../environment/virtual-time.ts";
import type { FullMember } from "../members/full-member.ts";
import { createState } from "../members/state-member.ts";
import type { Random } from "../random.ts";
import type { ClientTransport } from "../workload/client-transport.ts";
import { CALL_TIMEOUT_MS, perform, type Recorder, recordedAt } from "../workload/kv-client.ts";
import { keyValueSeen, rangeRequest } from "../workload/requests.ts";
import type { ViolationRecorder } from "./violation.ts";

const CLIENT = 3_000;
const LEASE_FIRST = 0x6000_0000n;
const LEASE_SECONDS = 10;
const KEY = "z";
const LARGE_KEYS = ["w", "x", "y"] as const;
const VALUE_BYTES = 1_500_000;
/** Time allowed for a disk write, in milliseconds. */
const WRITE_MS = 50;

interface LivenessContext {
  readonly transport: ClientTransport;
  readonly time: VirtualTime;
  readonly recorder: Recorder;
  readonly violationRecorder: ViolationRecorder;
  readonly random: Random;
}

/** A removal from before the healing may take effect, or reach the member, only during the checks. */
function isRemoved({ id }: FullMember, voters: readonly FullMember[]): boolean {
  return voters.some(({ state }) => state?.membership.isRemoved(id));
}

/**
 * Checks operations that must succeed even while other work is in progress. They run after healing, when no
 * fault can excuse a failure.
 */
export class LivenessChecks {
  readonly #context: LivenessContext;

  constructor(context: LivenessContext) {
    this.#context = context;
  }

  async run(members: readonly FullMember[]): Promise<void> {
    const learners = new Set(
      members[0]?.node?.state.membership.list().flatMap(({ id, isLearner }) => (isLearner ? [id] : [])),
    );
    const voters = members.filter(({ id, client }) => client !== undefined && !learners.has(id));
    await this.#renewWhileLeaderMoves(voters);
    for (const member of voters) {
      if (member.database !== undefined && !isRemoved(member, voters))
        await this.#backUpDuringCompaction(member, member.database);
    }
  }

  /**
   * Checks that the first renewal of a lease succeeds on every voter while the leader starts a leadership
   * transfer.
   */
  async #renewWhileLeaderMoves(voters: readonly FullMember[]): Promise<void> {
    const { transport, violationRecorder } = this.#context;
    const leader = voters.find(({ id, client }) => client?.leaderId === id);
    if (leader === undefined) return;
    const grant = (_: unknown, i: number) =>
      transport.call(
        leader,
        (node) => node.leases.grant(LEASE_FIRST + BigInt(i), LEASE_SECONDS),
        CALL_TIMEOUT_MS,
      );
    const grants = await Promise.all(voters.map(grant));
    // An election may have just replaced the leader.
    if (grants.some(({ kind }) => kind !== "completed")) return;
    const next = voters.find((member) => member !== leader);
    const renew = (member: FullMember, i: number) =>
      transport.call(
        member,
        (node) => {
          if (member === leader && next !== undefined)
            node.leaderTransfer.transferTo(next.id).catch(() => {});
          return node.leases.renew(LEASE_FIRST + BigInt(i));
        },
        CALL_TIMEOUT_MS,
      );
    const renewals = await Promise.all(voters.map(renew));
    renewals.forEach((outcome, i) => {
      if (outcome.kind === "completed" && outcome.value > 0) return;
      // A removed member may fail the call, but must not report that the lease is gone.
      if (isRemoved(voters[i]!, voters) && outcome.kind !== "completed") return;
      const actual = outcome.kind === "completed" ? `TTL ${outcome.value}` : outcome.kind;
      const detail = `member ${voters[i]!.id}, led by ${leader.id}: ${actual}`;
      violationRecorder.guard(() =>
        violationRecorder.fail("leases are renewed while leadership moves", detail),
      );
    });
  }

  /**
   * Checks that a deleted key stays deleted in a snapshot that is opened during a compaction. The snapshot is
   * opened when the compaction starts removing records, while the deletion is still being written to disk.
   */
  async #backUpDuringCompaction(member: FullMember, database: SimDiskDatabase): Promise<void> {
    const { transport } = this.#context;
    const write = (op: WriteOrRead) =>
      this.#do(member, { kind: "txn", compares: [], success: [op], failure: [] });
    const put = (key: string, value: string) => write({ kind: "put", key, value, lease: "" });
    await put(KEY, `${CLIENT}`);
    // Large values put the deleted key in a later page of the snapshot, so that it is not prefetched.
    for (const key of LARGE_KEYS) await put(key, "".padEnd(VALUE_BYTES, "."));
    await transport.sleep(WRITE_MS);
    const written = Promise.withResolvers<void>();
    const compared = Promise.withResolvers<void>();
    database.heldWrites = written.promise;
    member.onCompactionBatch = () => {
      member.onCompactionBatch = () => {};
      void this.#compareBackup(member).then(compared.resolve, compared.reject);
    };
    await write({ kind: "delete", key: KEY, rangeEnd: "" });
    // A compaction keeps a tombstone at its own revision, so write one more revision.
    await put(LARGE_KEYS[0], "");
    const revision = member.state?.store.currentRevision ?? 0;
    const compacted = await this.#do(member, { kind: "compaction", revision });
    await transport.sleep(WRITE_MS);
    written.resolve();
    // The compaction fails if another client has already compacted at a higher revision.
    if (compacted?.kind === "done") await compared.promise;
    member.onCompactionBatch = () => {};
  }

  #do(member: FullMember, request: ModelRequest, performed = perform): Promise<ModelResponse | undefined> {
    return recordedAt(this.#context, member, CLIENT, request, performed);
  }

  async #compareBackup(member: FullMember): Promise<void> {
    const { transport, violationRecorder } = this.#context;
    const { state } = member;
    if (state === undefined || state.isReleased) return;
    const all = rangeRequest("a", "zz", 0);
    const here = state.store.range(all);
    const backup = state.openSnapshot();
    const copy = createState();
    const restore = copy.beginRestore();
    for await (const chunk of backup.chunks) {
      await restore.load(chunk);
      // Simulate a receiver on a slow connection.
      if (chunk.length > VALUE_BYTES) await transport.sleep(2 * WRITE_MS);
    }
    backup.close();
    await restore.prepare();
    restore.finish();
    const [actual, saved] = (await Promise.all([here, copy.store.range(all)])).map(({ kvs }) =>
      kvs.map(keyValueSeen).map(({ key, modRevision }) => `${key}@${modRevision}`),
    ) as [string[], string[]];
    if (actual.join() === saved.join()) return;
    const differing = [
      ...saved.filter((each) => !actual.includes(each)).map((each) => `${each} unexpected`),
      ...actual.filter((each) => !saved.includes(each)).map((each) => `${each} missing`),
    ];
    const detail = `member ${member.id}: ${differing.join()}`;
    violationRecorder.guard(() => violationRecorder.fail("a snapshot matches its member's state", detail));
  }
}
