import assert from "node:assert/strict";
import {
  type Change,
  type ChangeSet,
  ChangeSetFilter,
  ChangeSetGrouper,
  changeSetId,
  durationText,
  effectText,
  joinChangeSets,
  NO_LEASE,
  parseChangeSetId,
  RepetitionFilter,
} from "../../../src/undo/index.ts";

/**
 * Returns changes, newest first. Each revision is `SECOND AUTHOR[:NOTE] KEY...`, and they are numbered from 1. A key is created
 * if it starts with +, deleted if it starts with -, and has a lease if it ends with @.
 */
function changesOf(revisions: readonly string[]): Change[] {
  return revisions
    .flatMap((text, index) => {
      const [second, origin, ...keys] = text.split(" ");
      const [author, note] = origin!.split(":");
      const time = new Date(1_000 * Number(second)).toISOString();
      const revision = index + 1;
      return keys.map((word): Change => {
        const lease = word.endsWith("@") ? "a1" : NO_LEASE;
        const version = {
          value: "",
          lease,
          createRevision: word[0] === "+" ? revision : 0,
          modRevision: revision,
        };
        return {
          key: word.replace(/^[+-]|@$/g, ""),
          revision,
          before: word[0] === "+" ? undefined : version,
          after: word[0] === "-" ? undefined : version,
          stamp: { authorKind: "user", author: author!, time, ...(note && { note }) },
        };
      });
    })
    .sort((left, right) => right.revision - left.revision);
}

function setsOf(changes: readonly Change[], isPartial = false): ChangeSet[] {
  const grouper = new ChangeSetGrouper();
  return [...changes.flatMap((change) => grouper.add(change)), ...grouper.remaining(isPartial)];
}

const lineOf = (set: ChangeSet) =>
  `${changeSetId(set)} ${set.stamp.author} ${effectText(set)} ${set.commonPrefix}`.trim();

describe("ChangeSetGrouper", () => {
  const rows: [behaviour: string, revisions: string[], sets: string[]][] = [
    [
      "groups changes with short pauses",
      ["0 ann c/a", "10 ann c/b", "20 ann c/d/e"],
      ["1+2 ann changed 3 keys c/"],
    ],
    ["splits at a long pause", ["0 ann a", "11 ann b"], ["2 ann changed 1 key", "1 ann changed 1 key"]],
    ["splits at another note", ["0 ann:x a", "0 ann:y b"], ["2 ann changed 1 key", "1 ann changed 1 key"]],
    [
      "does not split at another author's write",
      ["0 ann a", "1 bob a", "2 ann b"],
      ["2 bob changed 1 key", "1+2 ann changed 2 keys"],
    ],
    [
      "counts each type",
      ["0 ann +c/a +c/b c/c", "1 ann -c/d"],
      ["1+1 ann created 2 keys, changed 1 and deleted 1 c/"],
    ],
    ["counts a repeated key once", ["0 ann a", "1 ann a", "2 ann b"], ["1+2 ann made 3 changes to 2 keys"]],
    ["leaves out locks", ["0 ann +l@", "1 ann c/a", "2 ann -l@", "3 app +r@"], ["2 ann changed 1 key c/"]],
    [
      "keeps leased keys that were deleted together with others",
      ["0 ann -a@ -b -c@"],
      ["1 ann deleted 3 keys"],
    ],
    [
      "does not let a lock bridge a pause",
      ["0 ann a", "8 ann l@", "16 ann b"],
      ["3 ann changed 1 key", "1 ann changed 1 key"],
    ],
    [
      "makes each change by Kubernetes a set",
      ["0 kube /registry/secrets/a/x", "0 kube /registry/secrets/a/y"],
      ["2 kube changed 1 key /registry/secrets/a/", "1 kube changed 1 key /registry/secrets/a/"],
    ],
    [
      "groups the changes to Kubernetes' keys that have a note",
      ["0 ann:undo +/registry/secrets/a/x", "0 ann:undo +/registry/leases/a/y"],
      ["1+1 ann created 2 keys /registry/"],
    ],
    [
      "keeps Kubernetes' changes out of a set with the same author, and lists the sets by their first changes",
      ["0 ann /registry/minions/m", "1 ann a", "2 ann /registry/minions/n", "3 ann b"],
      [
        "3 ann changed 1 key /registry/minions/",
        "2+2 ann changed 2 keys",
        "1 ann changed 1 key /registry/minions/",
      ],
    ],
    [
      "groups a revision that has other keys besides those of Kubernetes",
      ["0 ann a", "1 ann /registry/minions/n b"],
      ["1+1 ann changed 3 keys"],
    ],
    [
      "leaves out what Kubernetes writes all the time",
      [
        "/registry/leases/a/x",
        "+/registry/events/a/x@",
        "/registry/masterleases/10.0.0.1@",
        "compact_rev_key",
      ].map((key) => `0 kube ${key}`),
      [],
    ],
  ];
  for (const [behaviour, revisions, expected] of rows)
    it(behaviour, () => assert.deepEqual(setsOf(changesOf(revisions)).map(lineOf), expected));

  it("returns a set while a writer that never pauses is still open", () => {
    const grouper = new ChangeSetGrouper();
    const changes = changesOf(["0 app a", "9 app a", "12 ann b", "18 app a"]);
    assert.deepEqual(changes.flatMap((change) => grouper.add(change)).map(lineOf), ["3 ann changed 1 key"]);
    assert.deepEqual(
      grouper.remaining(true).map((set) => [set.isPartial, durationText(set)]),
      [[true, "18 s"]],
    );
  });

  it("lists a change that attaches a lease to a permanent key", () => {
    const changes = changesOf(["0 ann a@"]).map((change) => ({
      ...change,
      before: { ...change.before!, lease: NO_LEASE },
    }));
    assert.deepEqual(setsOf(changes).map(lineOf), ["1 ann changed 1 key"]);
  });

  it("makes each revision a set if there are no stamps", () => {
    const changes = changesOf(["0 ann a", "0 ann b"]).map((change) => ({ ...change, stamp: {} }));
    assert.deepEqual(setsOf(changes).map(changeSetId), ["2", "1"]);
  });

  it("returns each revision without an author as a set once the next one begins, even if they have the same time", () => {
    const stamp = { time: new Date(0).toISOString() };
    const grouper = new ChangeSetGrouper();
    const changes = changesOf(["0 ann a", "0 ann b", "0 ann c"]).map((change) => ({ ...change, stamp }));
    assert.deepEqual(
      changes.map((change) => grouper.add(change).map(changeSetId)),
      [[], ["3"], ["2"]],
    );
    assert.deepEqual(
      grouper.remaining(true).map((set) => [set.from, set.isPartial]),
      [[1, false]],
    );
  });

  const patternRows: [pattern: string, ids: string[]][] = [
    ["/registry/", []],
    ["/registry/leases/", ["1"]],
    ["*/events/*", ["2"]],
    ["*/my-events", []],
    ["compact_rev_key", ["3"]],
  ];
  for (const [pattern, ids] of patternRows)
    it(`lists ${ids.length} of Kubernetes' routine changes for ${pattern}`, () => {
      const grouper = new ChangeSetGrouper([pattern]);
      const changes = changesOf([
        "0 kube /registry/leases/a/x",
        "0 kube +/registry/events/a/x@",
        "0 kube compact_rev_key",
      ]);
      const sets = [...changes.flatMap((change) => grouper.add(change)), ...grouper.remaining(false)];
      assert.deepEqual(sets.map(changeSetId), ids);
      assert.equal(grouper.leasedCount, 3 - ids.length);
    });

  it("separates two unverified names at one address", () => {
    const changes = changesOf(["0 ann a", "0 ann b"]).map((change) => ({
      ...change,
      stamp: { ...change.stamp, unverifiedName: change.key },
    }));
    assert.equal(setsOf(changes).length, 2);
  });

  it("reports only the number of changes once the keys exceed its memory", () => {
    const revisions = Array.from({ length: 50 }, (_, index) => `0 ann ${index}${"k".repeat(100_000)}`);
    assert.deepEqual(setsOf(changesOf(revisions)).map(lineOf), ["1+49 ann made 50 changes"]);
  });
});

describe("joinChangeSets", () => {
  const join = (revisions: string[]) => {
    const [newer, older] = changesOf(revisions);
    const joined = joinChangeSets(setsOf([newer!], true)[0]!, setsOf([older!])[0]!);
    return joined && lineOf(joined);
  };

  it("joins a partial set with its continuation, and with nothing else", () => {
    assert.equal(join(["0 ann c/a/1", "5 ann c/b/1"]), "1+1 ann made 2 changes c/");
    assert.equal(join(["0 ann a", "15 ann b"]), undefined);
    assert.equal(join(["0 bob a", "5 ann b"]), undefined);
  });
});

describe("ChangeSetFilter", () => {
  const selectedRevisions = (revisions: string[]) => {
    const changes = changesOf(revisions).reverse();
    const filter = new ChangeSetFilter(changes[0]!.stamp);
    const accepted = changes.filter((change) => filter.accept(change));
    return accepted.map(({ revision }) => revision).filter((revision) => filter.hasRevision(revision));
  };

  it("selects the author and note of the first revision, without that author's locks", () => {
    assert.deepEqual(
      selectedRevisions(["0 ann:x a", "0 bob:x a", "0 ann b", "0 ann:x l@", "0 ann:x c"]),
      [1, 5],
    );
  });

  it("leaves out the changes of a kube-apiserver that has the same author", () => {
    assert.deepEqual(selectedRevisions(["0 ann a", "0 ann /registry/minions/n", "0 ann b"]), [1, 3]);
  });

  it("selects keys with leases if the set has no others", () => {
    assert.deepEqual(selectedRevisions(["0 ann -r@"]), [1]);
  });
});

describe("parseChangeSetId", () => {
  it("reads what changeSetId writes", () => {
    for (const span of [
      { from: 7, to: 7 },
      { from: 1_798_761_600_000_000, to: 1_798_761_600_000_139 },
    ])
      assert.deepEqual(parseChangeSetId(changeSetId(span)), span);
  });

  it("rejects other texts", () => {
    for (const text of ["", "0", "7+", "+7", "7..9", "config/", "9999999999999999"])
      assert.equal(parseChangeSetId(text), undefined, text);
  });
});

describe("RepetitionFilter", () => {
  it("hides all but five small sets of a periodic writer, and no large set or other author", () => {
    const periodic = Array.from({ length: 20 }, (_, index) => `${100 + 12 * index} app a`);
    const filter = new RepetitionFilter();
    const shown = setsOf(changesOf(["0 app a b c d", "20 ann a", ...periodic])).filter((set) =>
      filter.shows(set),
    );
    assert.deepEqual(shown.map(changeSetId), ["22", "21", "20", "19", "18", "2", "1"]);
    assert.deepEqual([...filter.hiddenCounts], [["app", 15]]);
  });
});
