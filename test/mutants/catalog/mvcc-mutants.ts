import type { Mutant } from "../mutant.ts";

/** Mutants of the MVCC store: interaction with compaction, and time slicing. */
export const mvccMutants: readonly Mutant[] = [
  {
    number: 513,
    rule: "compaction does not remove records that an open snapshot needs",
    file: "store-snapshot.ts",
    from: "const release = hold?.release ?? compactor.pin(compactRevision);",
    to: "const release = hold?.release ?? (() => {});",
  },
  {
    number: 518,
    rule: "the keys of a lease are deleted in time slices",
    file: "store.ts",
    from: "if (keys.length <= perSlice) for",
    to: "if (keys.length > 0) for",
  },
  {
    number: 519,
    rule: "a large result is sorted in time slices",
    file: "range/sort.ts",
    from: "if (records.length <= perSliceMax) return",
    to: "if (records.length > 0) return",
  },
  {
    number: 520,
    rule: "a reader that pauses compaction waits for the compaction batch in progress",
    file: "compaction.ts",
    from: "return { begun: this.#lastBatch, release };",
    to: "return { begun: Promise.resolve(), release };",
    tests: ["test/unit/server/mvcc/store-snapshot.test.ts"],
  },
];
