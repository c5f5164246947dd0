import assert from "node:assert/strict";
import * as fc from "fast-check";
import { MemoryStore } from "../fixture.ts";

type Value = string | Buffer;

const AUTHORS = ["ann", "bob", "carol", "dave", "erin", "frank"];

/** Gives the key `k` one value after the other. Each has its own author, and the revisions start at 1. */
function storeWith(...values: Value[]): MemoryStore {
  const store = new MemoryStore();
  for (const [index, value] of values.entries()) store.put(AUTHORS[index]!, "k", value);
  return store;
}

const textIn = (store: MemoryStore) => Buffer.from(store.state()["k"]!, "latin1").toString();

/** Undoes some revisions with a merge. Returns the new value, or "conflict" if the undo is incomplete and has written nothing. */
async function merged(store: MemoryStore, id = "2"): Promise<string> {
  const { revision } = store;
  const { isComplete } = await store.undo(id, { merges: true });
  if (isComplete) return textIn(store);
  assert.equal(store.revision, revision);
  return "conflict";
}

/** The good value, the mistake, the later values, and the result. */
const cases: Record<string, Value[]> = {
  "large numbers and formatting": [
    ' { "a" :30,"n":9007199254740993, "b":1.0 }\n',
    ' { "a" :0,"n":9007199254740993, "b":1.0 }\n',
    ' { "a" :0,"n":9007199254740993, "b":1e3 }\n',
    ' { "a" :30,"n":9007199254740993, "b":1e3 }\n',
  ],
  "a rounded number": [
    '{"n":9007199254740993}',
    '{"n":9007199254740992}',
    '{"n":9007199254740992,"b":1}',
    '{"n":9007199254740993,"b":1}',
  ],
  "an added first field": ['{"b": 1}', '{"a": 1, "b": 1}', '{"a": 1, "b": 2}', '{"b": 2}'],
  "a removed field": ['{"a":1, "b":1, "c":1}', '{"a":1, "c":1}', '{"a":1, "c":2}', '{"a":1, "b":1, "c":2}'],
  "an emptied object": ['{"a": 1}', "{}", '{"b": 1}', '{"a": 1, "b": 1}'],
  "no field left": ['{"a":1}', '{"a":1,"b":1}', '{"b":1}', "{}"],
  "a later reformatting": ['{"a":1,"b":1}', '{"a":1}', '{\n  "a":2\n}', '{\n  "a":2,\n  "b":1\n}'],
  "nested objects": [
    '{"o":{"a":1,"b":1}}',
    '{"o":{"a":2,"b":1}}',
    '{"o":{"b":2,"a":2}}',
    '{"o":{"b":2,"a":1}}',
  ],
  "the name __proto__": [
    '{"__proto__":{"a":1}}',
    "{}",
    '{"toString":1}',
    '{"__proto__":{"a":1},"toString":1}',
  ],
  "escapes of a name": ['{"é":"ü"}', '{"é":"à"}', '{"\\u00e9":"\\u00e0","b":1}', '{"\\u00e9":"ü","b":1}'],
  "a byte order mark": ['\ufeff{"a":1}', '\ufeff{"a":2}', '\ufeff{"a":2,"b":1}', '\ufeff{"a":1,"b":1}'],
  "an added byte order mark": ['{"a":1}', '\ufeff{"a":1}', '\ufeff{"a":2}', '{"a":2}'],
  "a field that was repaired": [
    '{"a":1,"b":1}',
    '{"a":2,"b":2}',
    '{"a":1,"b":2,"c":1}',
    '{"a":1,"b":1,"c":1}',
  ],
  "the same field": ['{"a":1,"b":1}', '{"a":2,"b":2}', '{"a":3,"b":2}', "conflict"],
  "a field that was changed and changed back": ['{"a":1}', '{"a":2}', '{"a":3}', '{"a":2,"b":1}', "conflict"],
  "a field that was repaired and changed back": [
    '{"a":1}',
    '{"a":2}',
    '{"a":1}',
    '{"a":2,"b":1}',
    "conflict",
  ],
  "a removed parent": ['{"o":{"a":1}}', '{"o":{"a":2}}', "{}", "conflict"],
  "a field in an added object": ["{}", '{"o":{"a":1}}', '{"o":{"a":1,"b":1}}', "conflict"],
  "two items of an array": ['{"l":[1,\n1]}', '{"l":[2,\n1]}', '{"l":[2,\n2]}', "conflict"],
  "an array as the whole value": ["[1,\n1]", "[2,\n1]", "[2,\n2]", "conflict"],
  "a duplicate name": ['{"a":1,"a":1}', '{"a":1,"a":2}', '{"a":1,"a":2,"b":1}', "conflict"],
  "a duplicate name in another field": [
    '{"a":1,"o":{}}',
    '{"a":2,"o":{}}',
    '{"a":2,"o":{"x":1,"x":2}}',
    '{"a":1,"o":{"x":1,"x":2}}',
  ],
  "a mistake in the formatting alone": ['{"a": 1}', '{"a":1}', '{"a":2}', "conflict"],
  "broken syntax": ['{"a":1,\n"b":1}', '{"a":1\n"b":1}', '{"a":1\n"b":2}', '{"a":1,\n"b":2}'],
  "lines that would give invalid JSON": [
    '{\n"a":1,\n"b":1\n}',
    '{\n"a":x,\n"b":1\n}',
    '{\n"a":x,\n}',
    "conflict",
  ],
  "adjacent lines": ["a=1\nb=1\n", "a=2\nb=1\n", "a=2\nb=2\n", "a=1\nb=2\n"],
  "a removed line": ["a\nb\nc\n", "a\nc\n", "a\nC\n", "a\nb\nC\n"],
  "an added line": ["a\nc\n", "a\nb\nc\n", "A\nb\nc\nd\n", "A\nc\nd\n"],
  "no last line break": ["a\nb", "a\nB", "a\nB\nc", "a\nb\nc"],
  "CRLF without a last line break": ["a\r\nb", "a\r\nB", "a\r\nB\r\nc", "a\r\nb\r\nc"],
  "mixed line breaks": ["a\r\nb\nc", "A\r\nb\nc", "A\r\nb\nC", "a\r\nb\nC"],
  "the same line": ["a=1\nb\n", "a=2\nb\n", "a=3\nb\n", "conflict"],
  "a new line in the place of a removed one": ["a\nb=1\nc\n", "a\nc\n", "a\nb=2\nC\n", "conflict"],
  "a removed setting that was added again elsewhere": [
    "a=1\nb=1\nc=1\n",
    "a=1\nc=1\n",
    "b = 2\na=1\nc=1\n",
    "conflict",
  ],
  "a removed line that was added again elsewhere": ["a\nb\nc\nd\n", "a\nc\nd\n", "a\nc\nd\nb\n", "conflict"],
  "one name in two sections": [
    "a:\n n: 1\nb:\n n: 1\n",
    "a:\n n: 2\nb:\n n: 1\n",
    "a:\n n: 2\nb:\n n: 3\n",
    "a:\n n: 1\nb:\n n: 3\n",
  ],
  "an emptied text": ["a\n", "", "b", "conflict"],
  "control characters": ["\n\x01a\n\x01b", "\n\x01A\n\x01b", "\n\x01A\n\x01B", "conflict"],
  "invalid UTF-8": [
    ...["\xff\na\nb", "\xff\nA\nb", "\xff\nA\nB"].map((text) => Buffer.from(text, "latin1")),
    "conflict",
  ],
};

describe("planUndo with merges", () => {
  for (const [name, values] of Object.entries(cases)) {
    const expected = values.at(-1);
    const isConflict = expected === "conflict";
    it(`${isConflict ? "leaves a conflict" : "offers a merge, merges, and then has nothing to do"} with ${name}`, async () => {
      const store = storeWith(...values.slice(0, -1));
      const { mergeableKeys, outcomes } = await store.undo("2");
      assert.deepEqual([mergeableKeys, outcomes], [isConflict ? [] : ["k"], ["conflict"]]);
      assert.equal(await merged(store), expected);
      const { revision } = store;
      assert.deepEqual([await merged(store), store.revision], [expected, revision]);
    });
  }

  const abc = (...triples: string[]) => triples.map(([a, b, c]) => `{"a":${a},"b":${b},"c":${c}}`);

  it("takes back several changes around that of someone else", async () => {
    assert.deepEqual([await merged(storeWith(...abc("111", "211", "221", "322")), "2,4")], abc("121"));
  });

  it("finishes an undo that went back only to the change of someone else", async () => {
    const store = storeWith(...abc("111", "211", "221", "322"));
    assert.deepEqual((await store.undo("2,4")).mergeableKeys, ["k"]);
    assert.deepEqual([textIn(store), await merged(store, "2,4")], abc("221", "121"));
  });

  it("can be undone, and then made again", async () => {
    const store = storeWith(...abc("111", "211", "221"));
    const { undoId } = await store.undo("2", { merges: true });
    assert.equal((await store.undo(undoId)).isComplete, true);
    assert.deepEqual([textIn(store), await merged(store)], abc("221", "121"));
  });

  it("takes back two changes of one field in reverse order", async () => {
    const store = storeWith(...abc("111", "211", "311", "321"));
    assert.deepEqual([await merged(store, "3"), await merged(store, "2")], abc("221", "121"));
  });

  it("does not bring back a change that an undo has overwritten", async () => {
    const store = storeWith(...abc("111", "211", "311", "321"));
    await store.undo("3", { overwrites: true });
    assert.deepEqual([await merged(store.put("gil", "k", abc("212")[0]!))], abc("112"));
  });

  it("merges across a deletion only if that has been undone", async () => {
    const deleted = () => storeWith(...abc("111", "211", "221")).write("0 eve -k");
    assert.equal(await merged(deleted().put("gil", "k", abc("221")[0]!)), "conflict");
    const store = deleted();
    await store.undo("4");
    assert.deepEqual([await merged(store)], abc("121"));
  });

  it("overwrites only the keys that it cannot merge", async () => {
    const store = new MemoryStore().write("0 ann j=1 k=a\nb", "0 bob j=2 k=A\nb", "0 carol j=3 k=A\nB");
    const { steps } = await store.undo("2", { merges: true, overwrites: true });
    assert.deepEqual(store.state(), { j: "1", k: "a\nB" });
    assert.deepEqual(
      steps.map(({ laterAuthors, remark }) => laterAuthors ?? remark),
      [["carol"], "merged with the changes by carol"],
    );
  });

  it("leaves a conflict if a later change cannot be read", async () => {
    const store = storeWith(...abc("111", "211", "311", "221"));
    store.gap = { from: 3, to: 3 };
    assert.equal(await merged(store), "conflict");
  });

  it("keeps a lease, and merges neither a lock nor a key whose lease has changed", async () => {
    const outcomeOf = async (key: string, ...leases: string[]) => {
      const store = new MemoryStore();
      for (const [index, value] of abc("111", "211", "221").entries())
        store.put(AUTHORS[index]!, key, value, leases[index]);
      await store.undo("2", { merges: true });
      return store.changes[3]?.after?.lease ?? "not written";
    };
    assert.equal(await outcomeOf("k", "a1", "a1", "a1"), "a1");
    assert.equal(await outcomeOf("lock/a1", "a1", "a1", "a1"), "not written");
    assert.equal(await outcomeOf("k", "0", "0", "a1"), "not written");
  });

  it("does not merge an object of Kubernetes", async () => {
    const store = new MemoryStore();
    const key = "/registry/example.com/widgets/shop/w";
    const metadata = '"metadata":{"name":"w","namespace":"shop","uid":"u1"}';
    for (const [index, spec] of abc("111", "211", "221").entries())
      store.put(
        AUTHORS[index]!,
        key,
        `{"apiVersion":"example.com/v1","kind":"Widget",${metadata},"spec":${spec}}`,
      );
    const { isComplete } = await store.undo("2", { merges: true });
    assert.deepEqual([isComplete, store.revision], [false, 3]);
  });

  it("leaves a conflict in JSON that is nested too deeply", async () => {
    const deep = (json: string) => `${'{"o":'.repeat(20_000)}${json}${"}".repeat(20_000)}`;
    assert.equal(await merged(storeWith(...abc("111", "211", "221").map(deep))), "conflict");
  });

  describe("in a random document", () => {
    type Document = { readonly [name: string]: unknown };
    const leaf = fc.oneof(
      fc.integer(),
      fc.string({ unit: "grapheme" }),
      fc.constant(null),
      fc.array(fc.nat()),
    );
    const name = fc.oneof(fc.string({ unit: "grapheme", maxLength: 3 }), fc.constant("__proto__"));
    const objectOf = (value: fc.Arbitrary<unknown>) => fc.dictionary(name, value, { minKeys: 1, maxKeys: 4 });
    const isObject = (value: unknown): value is Document =>
      typeof value === "object" && value !== null && !Array.isArray(value);
    const pathsIn = (value: unknown): string[][] =>
      isObject(value)
        ? Object.entries(value).flatMap(([key, child]) => pathsIn(child).map((path) => [key, ...path]))
        : [[]];
    /** Replaces a field. JSON leaves out one whose value is undefined. */
    const withField = (document: unknown, [key, ...rest]: readonly string[], value: unknown): unknown =>
      key === undefined
        ? value
        : { ...(document as Document), [key]: withField((document as Document)[key], rest, value) };

    /** A document, the paths of two of its fields, and a layout. The edits give the fields values that it cannot contain. */
    const trial = objectOf(fc.oneof(leaf, objectOf(fc.oneof(leaf, objectOf(leaf)))))
      .filter((document) => pathsIn(document).length >= 2)
      .chain((document) =>
        fc.record({
          document: fc.constant(document),
          paths: fc.shuffledSubarray(pathsIn(document), { minLength: 2, maxLength: 2 }),
          indent: fc.constantFrom("", "  ", "\t"),
          first: fc.constantFrom<[unknown, unknown]>([0.5, 1.5], [undefined, [0.5]], [{ x: 0.5 }, undefined]),
          second: fc.constantFrom<[unknown, unknown]>([2.5, true], [undefined, { y: 2.5 }], [2.5, undefined]),
        }),
      );

    it("undoes the first of two edits to different fields, and gets exactly the second", () =>
      fc.assert(
        fc.asyncProperty(trial, async ({ document, paths: [one, other], indent, first, second }) => {
          const text = (firstAt: 0 | 1, secondAt: 0 | 1) =>
            JSON.stringify(
              withField(withField(document, one!, first[firstAt]), other!, second[secondAt]),
              null,
              indent,
            );
          const result = await merged(storeWith(text(0, 0), text(1, 0), text(1, 1)));
          // No version shows the order of a removed field and one that was added afterwards.
          if (first[1] === undefined && second[0] === undefined)
            assert.deepEqual(JSON.parse(result), JSON.parse(text(0, 1)));
          else assert.equal(result, text(0, 1));
        }),
      ));

    it("gets a conflict if both edits change the same field", () =>
      fc.assert(
        fc.asyncProperty(trial, async ({ document, paths: [path], indent, first }) => {
          const texts = [...first, 9.5].map((value) =>
            JSON.stringify(withField(document, path!, value), null, indent),
          );
          assert.equal(await merged(storeWith(...texts)), "conflict");
        }),
      ));
  });
});
