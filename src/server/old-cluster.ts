import type { Clock } from "../lib/clock.ts";
import { RequestError } from "../lib/errors.ts";
import type { Log } from "../lib/log.ts";
import {
  areSameMembers,
  type ClusterStart,
  decideClusterStart,
  type FetchMembers,
  newClusterOf,
  type RemoteCluster,
  refuseSecondBootstrap,
} from "./cluster-bootstrap.ts";
import { defaultClusterToken, type InitialMembers } from "./config/index.ts";
import { hasStarted } from "./state/index.ts";

const LOOK_MS = 500;
const SAY_MS = 5_000;

const waitingText =
  "this member waits and serves nothing: it has no data, and has already been bootstrapped in another cluster than its flags " +
  "make (cluster ID mismatch)";
const hint =
  "To begin anew, without any of the data: start each of the others with this --initial-cluster-token and an empty data " +
  "directory too. Otherwise stop this one and name its --data-dir; if its data is lost: metastore member replace.";

/**
 * A cluster may be begun anew where an old one runs, member after member, with another token. Who finds the old one is not
 * refused then, but holds still. It may as well be a member that has lost its disk, and the one with the data may be away: so
 * silence is not enough, and it goes on only when every member of the old cluster has been seen to begin anew.
 */
export class OldCluster {
  readonly #initial: InitialMembers;
  readonly #fetchMembers: FetchMembers;
  #found: RemoteCluster | undefined;

  constructor(initial: InitialMembers, fetchMembers: FetchMembers) {
    this.#initial = initial;
    this.#fetchMembers = fetchMembers;
  }

  /** decideClusterStart for a member without data, but that an old cluster is no reason to refuse: outwait() must follow. */
  async decide(): Promise<ClusterStart> {
    const initial = this.#initial;
    const decideBy = (fetchMembers: FetchMembers) =>
      decideClusterStart({ initial, onDisk: undefined, fetchMembers });
    if (initial.state !== "new" || initial.token === defaultClusterToken)
      return await decideBy(this.#fetchMembers);
    await this.#look();
    // All of them have just been asked.
    return await decideBy(() => Promise.reject(new Error("asked before")));
  }

  /**
   * With the peer port open, which tells the others what this one is about to begin, and before there is a node that could promise
   * anything. Throws UsageError as decide() does, and RequestError stopped when `signal` fires.
   */
  async outwait(
    { clock, log }: { readonly clock: Clock; readonly log: Log },
    signal: AbortSignal | undefined,
  ): Promise<void> {
    if (this.#found === undefined) return;
    const oldCluster = this.#found.clusterId.toString(16);
    let saidMs = Number.NEGATIVE_INFINITY;
    for (;;) {
      const waitsFor = await this.#look();
      if (signal?.aborted === true) throw new RequestError("stopped");
      if (waitsFor.length === 0) return;
      if (clock.nowMs() - saidMs >= SAY_MS) {
        saidMs = clock.nowMs();
        log.warn(waitingText, { oldCluster, waitsFor, hint });
      }
      await new Promise<void>((resolve) => clock.after(LOOK_MS, resolve));
    }
  }

  /** Asks all others. Answers the names of those that do not tell of the new cluster. Throws UsageError. */
  async #look(): Promise<string[]> {
    const initial = this.#initial;
    const { identity } = newClusterOf(initial);
    const others = initial.members.filter((member) => member !== initial.self);
    const answers = await Promise.all(
      others.map(({ peerUrls }) => this.#fetchMembers(peerUrls).catch(() => undefined)),
    );
    for (const remote of answers) {
      if (remote === undefined) continue;
      // One with further members would live on in those, unseen; one with a place that is free waits for this member.
      const isOld =
        remote.clusterId !== identity.clusterId &&
        areSameMembers(initial.members, remote.members) &&
        remote.members.every(hasStarted);
      if (isOld) this.#found = remote;
      else refuseSecondBootstrap(remote, identity, initial);
    }
    return others.filter((_, i) => answers[i]?.clusterId !== identity.clusterId).map(({ name }) => name);
  }
}
