import type { Mutant } from "../mutant.ts";

/** The store: what is read is what was written. */
export const mvccMutants: readonly Mutant[] = [
  {
    number: 513,
    rule: "while a snapshot is read, nothing is removed that it has",
    file: "store.ts",
    from: "const release = hold?.release ?? this.#compactor.pin(compactRevision);",
    to: "const release = hold?.release ?? (() => {});",
  },
  {
    number: 518,
    rule: "the keys of a lease are deleted over many turns",
    file: "store.ts",
    from: "if (keys.length <= perSlice) for",
    to: "if (keys.length > 0) for",
  },
  {
    number: 519,
    rule: "many records are sorted over many turns",
    file: "range/sort.ts",
    from: "if (records.length <= perSliceMax) return",
    to: "if (records.length > 0) return",
  },
  {
    number: 520,
    rule: "who takes the records as they are waits for the bite of a compaction that is under way",
    file: "compaction.ts",
    from: "return { begun: this.#lastBatch, release };",
    to: "return { begun: Promise.resolve(), release };",
  },
];
