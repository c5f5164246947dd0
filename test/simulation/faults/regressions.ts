/**
 * Fixed bugs that the simulator must be able to find again. `npm test -- simulation --regressions`
 * reintroduces each bug and runs seeds until the expected failure occurs.
 */

import type { Storage } from "../../support/harness/storages.ts";
import type { FaultKind } from "../settings.ts";

/** A fixed bug, and the simulation settings that expose it. */
export interface Regression {
  readonly name: string;
  /** Numbers of the mutants in `mutants.ts` that together reintroduce the bug. */
  readonly mutants: readonly number[];
  /** Pattern of the expected failure message. Other failures do not count as finding the bug. */
  readonly expectedFailure: RegExp;
  readonly faults: readonly FaultKind[];
  readonly storage: Storage;
  /** Number of lease clients, for bugs that need many. */
  readonly leaseholders?: number;
  /** Whether finding the bug takes half a minute or more. `--sample` leaves out such bugs. */
  readonly isRare?: boolean;
}

/**
 * Bugs that were first found by review or by scripted tests, when the simulator's faults were too mild to
 * expose them. See test/README.md.
 */
export const regressions: readonly Regression[] = [
  {
    name: "a term is led twice because a candidate requests votes before its own vote is durable",
    mutants: [175],
    expectedFailure: /a leader's vote is durable/,
    faults: ["crash", "power loss", "slow disk", "partition"],
    storage: "memory",
  },
  {
    name: "entries are applied again on top of an installed snapshot",
    mutants: [176, 178],
    expectedFailure: /no phantom values/,
    faults: ["left behind", "partition", "crash", "restart"],
    storage: "memory",
  },
  {
    name: "removing the last voter crashes every member that applies the change",
    mutants: [409],
    expectedFailure: /would leave no voter/,
    faults: ["membership", "crash"],
    storage: "memory",
  },
  {
    name: "the stored membership is newer than the log index stored with it",
    mutants: [410],
    expectedFailure: /equal apply results/,
    faults: ["membership", "crash", "power loss"],
    storage: "rocksdb",
  },
  {
    name: "the WAL accepts writes after a failed write",
    mutants: [223],
    expectedFailure: /the write-ahead log is corrupt/,
    faults: ["failing disk", "power loss"],
    storage: "memory",
  },
  {
    name: "a snapshot omits a deletion that a watch has not received yet",
    mutants: [240],
    expectedFailure: /cannot remove a key version from the memory storage engine/,
    faults: ["left behind", "crash", "partition"],
    storage: "memory",
  },
  {
    name: "a very large commit cancels up-to-date watches as compacted",
    mutants: [514],
    expectedFailure: /watch: compaction/,
    faults: ["clock drift"],
    storage: "memory",
  },
  {
    name: "a lease that is renewed after a leader change expires early",
    mutants: [301],
    expectedFailure: /lease: never early/,
    faults: ["leader move", "restart"],
    storage: "memory",
  },
  {
    name: "the lease clock moves backwards, so leases outlive their TTL",
    mutants: [304],
    expectedFailure: /lease: never early/,
    faults: ["pause", "leader move"],
    storage: "memory",
  },
  {
    name: "a deposed leader renews leases",
    mutants: [181, 192, 194],
    expectedFailure: /lease: never early/,
    faults: ["pause", "partition"],
    storage: "memory",
    leaseholders: 40,
    isRare: true,
  },
  {
    name: "a deposed leader reports the remaining TTL of leases",
    mutants: [148],
    expectedFailure: /lease: never early/,
    faults: ["pause", "partition"],
    storage: "memory",
    leaseholders: 40,
    isRare: true,
  },
  {
    name: "a leader that resumes from a pause grants a lease using its stale lease clock",
    mutants: [182, 183],
    expectedFailure: /lease: never early/,
    faults: ["pause", "leader move"],
    storage: "memory",
    leaseholders: 40,
    isRare: true,
  },
  {
    name: "a second concurrent membership change hangs until it times out",
    mutants: [187],
    expectedFailure: /membership changes get a response/,
    faults: ["membership"],
    storage: "memory",
  },
  {
    name: "a malformed entry in the log crashes every member that applies it",
    mutants: [185, 412],
    expectedFailure: /is not of any known kind/,
    faults: ["malformed entry"],
    storage: "memory",
  },
  {
    name: "a forged nine-byte membership change adds an unreachable voter",
    mutants: [191],
    expectedFailure: /liveness after healing|all members converge/,
    faults: ["malformed entry"],
    storage: "memory",
  },
  {
    name: "an interrupted snapshot transfer leaves a partial file on disk",
    mutants: [244, 246],
    expectedFailure: /no partial snapshot remains/,
    faults: ["left behind", "partition"],
    storage: "memory",
  },
  {
    name: "a transaction that examines too many keys is applied",
    mutants: [413],
    expectedFailure: /no transaction examines more keys/,
    faults: ["greedy client"],
    storage: "memory",
  },
  {
    name: "a value larger than a snapshot chunk crashes the member",
    mutants: [247],
    expectedFailure: /snapshot chunk of/,
    faults: ["greedy client", "left behind"],
    storage: "memory",
  },
  {
    name: "a disk with space for the log but not for a snapshot crashes the member",
    mutants: [188],
    expectedFailure: /cannot write the snapshot/,
    faults: ["failing disk", "left behind"],
    storage: "memory",
  },
  {
    name: "reads in flight during a snapshot installation miss keys",
    mutants: [245],
    expectedFailure: /a read during a snapshot installation/,
    faults: ["left behind", "partition", "slow disk"],
    storage: "rocksdb",
  },
  {
    name: "idle connections use up the file descriptors that the WAL needs",
    mutants: [601],
    expectedFailure: /EMFILE/,
    faults: ["connection flood"],
    storage: "memory",
  },
  {
    name: "HTTP stays unavailable after its code failed to load for lack of file descriptors",
    mutants: [603],
    expectedFailure: /HTTP is served after healing/,
    faults: ["failing disk"],
    storage: "memory",
  },
  {
    name: "revoking a lease with many keys blocks the event loop",
    mutants: [518],
    expectedFailure: /long work yields/,
    faults: ["greedy client"],
    storage: "memory",
  },
  {
    name: "a large range read blocks the event loop",
    mutants: [248],
    expectedFailure: /long work yields/,
    faults: ["greedy client"],
    storage: "memory",
  },
  {
    name: "sorting a large range blocks the event loop",
    mutants: [519],
    expectedFailure: /long work yields/,
    faults: ["greedy client"],
    storage: "memory",
  },
  {
    name: "the disk engine loads all keys of a range deletion into memory",
    mutants: [249],
    expectedFailure: /a change of any size fits in memory/,
    faults: ["greedy client"],
    storage: "rocksdb",
  },
  {
    name: "on the disk engine, a transaction that reads an old revision sees its own writes",
    mutants: [250],
    expectedFailure: /equal apply results/,
    faults: ["greedy client"],
    storage: "mixed",
  },
  {
    name: "rejected puts grow the log that the next start must replay",
    mutants: [189],
    expectedFailure: /a log stays short/,
    faults: ["greedy client"],
    storage: "memory",
  },
  {
    name: "a deleted key reappears in a snapshot that is opened during a compaction",
    mutants: [520],
    expectedFailure: /a snapshot matches its member's state/,
    faults: ["clock drift"],
    storage: "rocksdb",
  },
  {
    name: "the first renewal of a lease is rejected during a leadership transfer",
    mutants: [190],
    expectedFailure: /leases are renewed while leadership moves/,
    faults: ["leader move"],
    storage: "memory",
  },
  {
    name: "a member that is reverted with its memory applies a cached command instead of the log entry",
    mutants: [193],
    expectedFailure: /equal apply results|equal revisions|revisions go up by one/,
    faults: ["memory revert"],
    storage: "memory",
  },
  {
    name: "a new member rejects its leader after replaying a membership that does not contain the leader",
    mutants: [701],
    expectedFailure: /every member follows the leader/,
    faults: ["rolling replacement"],
    storage: "memory",
  },
  {
    name: "a forced recovery reuses revisions that clients have seen",
    mutants: [611],
    expectedFailure: /a new timeline begins above every earlier revision/,
    faults: ["forced recovery"],
    storage: "memory",
  },
  {
    name: "a forced recovery claims to contain acknowledged writes that it has lost",
    mutants: [612],
    expectedFailure: /a new timeline contains its parent up to the fork/,
    faults: ["forced recovery"],
    storage: "memory",
  },
];
