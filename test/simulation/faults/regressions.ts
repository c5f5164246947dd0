import type { Storage } from "../../support/harness/storages.ts";
import type { FaultKind } from "../settings.ts";

/** What members once did to each other, and what goes wrong in the worlds that show it. */
export interface MendedFault {
  readonly name: string;
  /** The rules of test/mutants that keep it away: broken, it is back. */
  readonly mutants: readonly number[];
  /** What the members then do wrong, as the invariant says it: anything else that fails is another matter. */
  readonly broken: RegExp;
  readonly faults: readonly FaultKind[];
  readonly storage: Storage;
  /** Clients that hold leases, where it takes many. */
  readonly leaseholders?: number;
  /** It takes half a minute or more: CI leaves it out. */
  readonly isRare?: boolean;
}

/** Found by reading and by scripts, when the simulated world was too kind for them (docs/internals/testing.md has all, with what finds each). */
export const mendedFaults: readonly MendedFault[] = [
  {
    name: "a term is led twice: votes are asked for before the candidate's own is on its disk",
    mutants: [175],
    broken: /a leader's vote is durable/,
    faults: ["crash", "power loss", "slow disk", "partition"],
    storage: "memory",
  },
  {
    name: "entries are applied once more on top of an installed snapshot",
    mutants: [176, 178],
    broken: /nothing from nowhere/,
    faults: ["left behind", "partition", "crash", "restart"],
    storage: "memory",
  },
  {
    name: "the removal of the last voter ends each member that applies it",
    mutants: [409],
    broken: /removed all voters/,
    faults: ["membership", "crash"],
    storage: "memory",
  },
  {
    name: "members are newer than the log index that they are kept with",
    mutants: [410],
    broken: /equal answers/,
    faults: ["membership", "crash", "power loss"],
    storage: "rocksdb",
  },
  {
    name: "the log goes on after a failed write",
    mutants: [223],
    broken: /the write-ahead log is corrupt/,
    faults: ["failing disk", "power loss"],
    storage: "memory",
  },
  {
    name: "a snapshot leaves out a deletion that a watch still has to be told of",
    mutants: [240],
    broken: /a record that is removed is there/,
    faults: ["left behind", "crash", "partition"],
    storage: "memory",
  },
  {
    name: "a very large commit has watches refused as compacted that are up to date",
    mutants: [514],
    broken: /watch: compaction/,
    faults: ["clock drift"],
    storage: "memory",
  },
  {
    name: "a lease that is renewed after a change of leaders ends early",
    mutants: [301],
    broken: /lease: never early/,
    faults: ["leader move", "restart"],
    storage: "memory",
  },
  {
    name: "the lease clock goes back, and leases stay",
    mutants: [304],
    broken: /lease: never early/,
    faults: ["pause", "leader move"],
    storage: "memory",
  },
  {
    name: "a deposed leader renews leases",
    mutants: [181, 192],
    broken: /lease: never early/,
    faults: ["pause", "partition"],
    storage: "memory",
    leaseholders: 40,
    isRare: true,
  },
  {
    name: "a deposed leader tells the time that leases have left",
    mutants: [148],
    broken: /lease: never early/,
    faults: ["pause", "partition"],
    storage: "memory",
    leaseholders: 40,
    isRare: true,
  },
  {
    name: "a leader that wakes up grants a lease by its own lease clock",
    mutants: [182, 183],
    broken: /lease: never early/,
    faults: ["pause", "leader move"],
    storage: "memory",
    leaseholders: 40,
    isRare: true,
  },
  {
    name: "a second change of members waits until it times out",
    mutants: [187],
    broken: /changes of members are answered/,
    faults: ["membership"],
    storage: "memory",
  },
  {
    name: "an entry that a stranger has brought into the log ends each member that applies it",
    mutants: [185, 412],
    broken: /has no known kind/,
    faults: ["stranger"],
    storage: "memory",
  },
  {
    name: "nine bytes of a stranger add a voter that nobody can reach",
    mutants: [191],
    broken: /liveness at peace|all members get equal/,
    faults: ["stranger"],
    storage: "memory",
  },
  {
    name: "what has come of a snapshot that broke off on its way stays on the disk",
    mutants: [244, 246],
    broken: /no draft of a snapshot stays/,
    faults: ["left behind", "partition"],
    storage: "memory",
  },
  {
    name: "a transaction that looks at too many keys is applied",
    mutants: [413],
    broken: /no transaction looks at more keys/,
    faults: ["greedy client"],
    storage: "memory",
  },
  {
    name: "a value that is larger than a chunk of a snapshot ends the member",
    mutants: [247],
    broken: /snapshot chunk of/,
    faults: ["greedy client", "left behind"],
    storage: "memory",
  },
  {
    name: "a disk with room for the log, but for no snapshot, ends the member",
    mutants: [188],
    broken: /cannot write the snapshot/,
    faults: ["failing disk", "left behind"],
    storage: "memory",
  },
  {
    name: "reads that are under way while a snapshot is installed miss keys",
    mutants: [245],
    broken: /a read beside an installed snapshot/,
    faults: ["left behind", "partition", "slow disk"],
    storage: "rocksdb",
  },
  {
    name: "idle connections take the descriptors that the log needs",
    mutants: [601],
    broken: /EMFILE/,
    faults: ["crowd"],
    storage: "memory",
  },
  {
    name: "HTTP that could not be loaded for want of a descriptor is never served",
    mutants: [603],
    broken: /HTTP is served at peace/,
    faults: ["failing disk"],
    storage: "memory",
  },
  {
    name: "a revoked lease with many keys holds the event loop",
    mutants: [518],
    broken: /long work lets others/,
    faults: ["greedy client"],
    storage: "memory",
  },
  {
    name: "a long range holds the event loop",
    mutants: [248],
    broken: /long work lets others/,
    faults: ["greedy client"],
    storage: "memory",
  },
  {
    name: "sorting a long range holds the event loop",
    mutants: [519],
    broken: /long work lets others/,
    faults: ["greedy client"],
    storage: "memory",
  },
  {
    name: "what is deleted on disk has to fit in memory",
    mutants: [249],
    broken: /a change of any size fits in memory/,
    faults: ["greedy client"],
    storage: "rocksdb",
  },
  {
    name: "on disk a transaction that reads the past finds what it has just written",
    mutants: [250],
    broken: /equal answers/,
    faults: ["greedy client"],
    storage: "mixed",
  },
  {
    name: "refused puts fill the log that the next start has to read",
    mutants: [189],
    broken: /a log stays short/,
    faults: ["greedy client"],
    storage: "memory",
  },
  {
    name: "a deleted key comes back in a snapshot that is opened beside a compaction",
    mutants: [520],
    broken: /a snapshot holds what its member has/,
    faults: ["clock drift"],
    storage: "rocksdb",
  },
  {
    name: "the first renewal of a lease is refused while leadership is handed over",
    mutants: [190],
    broken: /leases are renewed while leadership moves/,
    faults: ["leader move"],
    storage: "memory",
  },
  {
    name: "a member that is reverted with its memory applies a cached command instead of the log entry",
    mutants: [193],
    broken: /equal answers|equal revisions|revisions go up by one/,
    faults: ["memory revert"],
    storage: "memory",
  },
  {
    name: "a new member rejects its leader after replaying a membership that does not contain the leader",
    mutants: [701],
    broken: /every member follows the leader/,
    faults: ["rolling replacement"],
    storage: "memory",
  },
];
