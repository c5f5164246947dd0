import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import * as fc from "fast-check";
import ini from "ini";
import * as yaml from "yaml";
import { MemoryStore } from "../fixture.ts";

const RUNS = 400;

/** Writes three values, and undoes the second with a merge. Returns the new value, or undefined for a conflict. */
async function undoMistake(good: string, mistake: string, later: string): Promise<string | undefined> {
  const store = new MemoryStore().put("ann", "k", good).put("bob", "k", mistake).put("carol", "k", later);
  const { isComplete } = await store.undo("2", { merges: true });
  if (isComplete) return store.state()["k"];
  assert.equal(store.revision, 3);
  return undefined;
}

/** The good value, the mistake, the later value, and the result unless it is a conflict. A bar stands for a line break. */
const cases: Record<string, [good: string, mistake: string, later: string, result?: string]> = {
  "a line that is added to an added list item": [
    "l:|  - h: a|t: 5",
    "l:|  - h: a|  - h: b|t: 5",
    "l:|  - h: a|  - h: b|    off: 1|t: 5",
  ],
  "a line that is added to an added section": ["[a]|p=1|", "[a]|p=1|[b]|p=2|", "[a]|p=1|[b]|p=2|off=1|"],
  "a line that is added to a nested block": ["d:|  h: a", "d:|  m:|    h: a", "d:|  m:|    h: a|    p: 9"],
  "a line that follows a blank line and a comment": [
    "[a]|p=1||; end",
    "[a]|p=1|[b]||; end",
    "[a]|p=1|[b]||; end|off=1",
  ],
  "a changed line under an added header": ["[a]|p=1|q=1", "[a]|p=1|[b]|q=1", "[a]|p=1|[b]|q=2"],
  "a changed line under a renamed key, indented with tabs": ["a:|\tp: 1", "b:|\tp: 1", "b:|\tp: 2"],
  "a changed item that is not indented under its renamed key": ["a:|- x|- y", "b:|- x|- y", "b:|- x|- z"],
  "a restored line under a header that was added later": ["[a]|p=1|q=1", "[a]|p=1", "[a]|[b]|p=1"],
  "a restored line under a key that has got a value": ["a:|  p: 1", "a:", "a: 5"],
  "a line that is added to a replaced list item": [
    "- h: a|  p: 1",
    "- h: b|  p: 1",
    "- h: b|  p: 1|  off: 1",
  ],
  "a changed line in an added table that starts like the next": [
    "[[s]]|t=1|n=1",
    "[[s]]|t=1|n=2|[[s]]|t=1|n=1",
    "[[s]]|t=9|n=2|[[s]]|t=1|n=1",
  ],
  "a changed line in one of two swapped tables": [
    "[[s]]|n=1|t=1|[[s]]|n=2|t=1",
    "[[s]]|n=2|t=1|[[s]]|n=1|t=1",
    "[[s]]|n=2|t=9|[[s]]|n=1|t=1",
  ],
  "a subtable of an added table": [
    "[[s]]|n=1||",
    "[[s]]|n=1|[[s]]|n=2||",
    "[[s]]|n=1|[[s]]|n=2||[s.tls]|on=1|",
  ],
  "a line that is added to an added document": ["a: 1||", "a: 1|---|b: 1||", "a: 1|---|b: 1||c: 1|"],
  "a line that is added with the mistake's indentation": ["a:|    p: 1", "a:|  p: 1", "a:|  p: 1|  q: 1"],
  "a moved setting that was removed later": ["[a]|p=1|q=1|[b]|r=1", "[a]|q=1|[b]|r=1|p=1", "[a]|q=1|[b]|r=1"],
  "a nested setting whose name was added again": [
    "a: 1|b: 1|c: 1",
    "a: 1|b: 1|n:|  c: 1",
    "c: 2|a: 1|b: 1|n:|  c: 1",
  ],
  "a reordered list in one of two swapped keys": [
    "p:|- a|- b|q:|- a|- b",
    "q:|- a|- b|p:|- a|- b",
    "q:|- a|- b|p:|- b|- a",
  ],
  "a line that is added next to an added one": ["a|d", "a|b|d", "a|b|c|d"],
  "a changed line in the document after a removed first one": [
    "v: 1|n: a|---|v: 1|n: b",
    "v: 1|n: b",
    "v: 2|n: b",
  ],
  "a changed line in an added first document": [
    "v: 1|n: b",
    "v: 1|n: a|---|v: 1|n: b",
    "v: 2|n: a|---|v: 1|n: b",
  ],
  "a changed line in an added part before the first section": ["[b]|v=1", "v=1|[b]|v=1", "v=2|[b]|v=1"],
  "a document that is added between two swapped ones": [
    "a: 1|b: 1|---|a: 1",
    "a: 1|---|a: 1|b: 1",
    "a: 1|---|b: 1|---|a: 1|b: 1",
  ],
  "a changed line that has lost the first section's header": ["[a]|v=1", "v=1", "v=2"],
  "a changed line in a list item whose first line was changed": [
    "users:|  - name: alice|    role: read|  - name: carol|    role: read",
    "users:|  - name: bob|    role: read|  - name: carol|    role: read",
    "users:|  - name: bob|    role: admin|  - name: carol|    role: read",
  ],
  "a restored line in a list item that was replaced later": [
    "- h: a|  p: 1|  q: 1",
    "- h: a|  p: 1",
    "- h: b|  p: 1",
  ],
  "a line that is added to a renamed block whose brace has its own line": [
    "location /a|{|  root /a;|}",
    "location /b|{|  root /a;|}",
    "location /b|{|  root /a;|  deny all;|}",
  ],
  "a removed list item that was added again elsewhere": [
    "- h: a|  p: 1|- h: b",
    "- h: b",
    "- h: b|- h: a|  p: 2",
  ],
  "a removed table that was added again elsewhere": [
    "[[s]]|n=1|p=1|[[s]]|n=2",
    "[[s]]|n=2",
    "[[s]]|n=2|[[s]]|n=1|p=2",
  ],
  "a setting that is removed from one section and added to another": [
    "[web]|p=1|[db]|h=1|t=3",
    "[web]|p=1|[db]|h=1",
    "[web]|p=1|t=9|[db]|h=1",
    "[web]|p=1|t=9|[db]|h=1|t=3",
  ],
  "a setting that is removed from one mapping and added to another": [
    "web:|  p: 1|db:|  h: 1|  t: 3",
    "web:|  p: 1|db:|  h: 1",
    "web:|  p: 1|  t: 9|db:|  h: 1",
    "web:|  p: 1|  t: 9|db:|  h: 1|  t: 3",
  ],
  "a removed and an added block in braces": [
    "a {|  p;|}|b {|  p;|}",
    "b {|  p;|}",
    "b {|  p;|}|c {|  q;|}",
    "a {|  p;|}|b {|  p;|}|c {|  q;|}",
  ],
  "a removed marker of the only document": ["---|a: 1|b: 1", "a: 1|b: 1", "a: 1|b: 2", "---|a: 1|b: 2"],
  "a changed name and another setting of a table": [
    "[[s]]|n=a|p=1",
    "[[s]]|n=b|p=1",
    "[[s]]|n=b|p=2",
    "[[s]]|n=a|p=2",
  ],
  "a setting of a list item whose first line was changed later": [
    "- h: a|  p: 1",
    "- h: a|  p: 2",
    "- h: b|  p: 2",
    "- h: b|  p: 1",
  ],
  "a changed and an added setting of a list item": [
    "- h: a|  p: 1",
    "- h: a|  p: 2",
    "- h: a|  p: 2|  q: 1",
    "- h: a|  p: 1|  q: 1",
  ],
  "an added list item and a change to another": [
    "- h: a|  p: 1",
    "- h: a|  p: 1|- h: b|  p: 2",
    "- h: a|  p: 3|- h: b|  p: 2",
    "- h: a|  p: 3",
  ],
  "two list items that the mistake has made equal": ["- a|- b", "- b|- b", "- b|- c", "- a|- c"],
  "an added section and a line that is added to another": [
    "[a]|p=1|q=1",
    "[a]|p=1|q=1|[b]|r=1",
    "[a]|s=1|p=1|q=1|[b]|r=1",
    "[a]|s=1|p=1|q=1",
  ],
  "changed comments in and after a key": [
    "a: # x|# x|  p: 1",
    "a: # y|# y|  p: 1",
    "a: # y|# y|  p: 2",
    "a: # x|# x|  p: 2",
  ],
};

/** A setting, block or list item. Its ID lets an edit find it wherever another edit has put it. */
interface Entry {
  readonly id: number;
  name: string;
  kind: "value" | "block" | "list";
  value: string;
  children: Entry[];
}

/** What a user means by an edit. It returns false if the document lacks what it refers to. */
type Edit = (root: Entry) => boolean;

const EDIT_KINDS = ["change", "add", "remove", "nest", "move", "rename"] as const;
type EditKind = (typeof EDIT_KINDS)[number];

/** Returns a whole number below `count`. */
type Draw = (count: number) => number;

interface Format {
  /** The kind of the whole text. The default is a block. */
  readonly rootKind?: Entry["kind"];
  /** The kinds that the children of an entry can have. The root has depth 0. */
  childKinds(depth: number, parent: Entry["kind"]): readonly Entry["kind"][];
  readonly editKinds: readonly EditKind[];
  print(data: unknown, style: number): string;
  parse(text: string): unknown;
}

const yamlText = {
  editKinds: EDIT_KINDS,
  print: (data: unknown, style: number) =>
    yaml.stringify(data, { indent: style % 2 ? 4 : 2, indentSeq: style < 2, aliasDuplicateObjects: false }),
  parse: (text: string) => yaml.parse(text),
};

const formats: Record<string, Format> = {
  "nested YAML": { ...yamlText, childKinds: (depth) => (depth < 3 ? ["value", "block"] : ["value"]) },
  "YAML lists": {
    ...yamlText,
    childKinds: (depth, parent) => {
      if (depth === 0) return ["list"];
      if (depth > 2) return ["value"];
      return parent === "list" ? ["block", "block", "value"] : ["value", "value", "list"];
    },
  },
  "YAML documents": {
    rootKind: "list",
    editKinds: EDIT_KINDS,
    childKinds: (depth) => (depth === 0 ? ["block"] : ["value"]),
    print: (data, style) =>
      (style === 0 ? "---\n" : "") +
      (data as unknown[]).map((document) => yaml.stringify(document)).join("---\n"),
    parse: (text) => yaml.parseAllDocuments(text).map((document) => document.errors[0] ?? document.toJS()),
  },
  "INI sections": {
    editKinds: EDIT_KINDS.filter((kind) => kind !== "nest"),
    childKinds: (depth) => (depth === 0 ? ["block", "block", "value"] : ["value"]),
    print: (data, style) =>
      ini.stringify(data, { whitespace: style < 2, platform: style % 2 ? "win32" : "linux" }),
    parse: (text) => JSON.parse(JSON.stringify(ini.parse(text))),
  },
};

/** Few names and values, so that different blocks have equal lines. */
const NAMES = ["host", "port", "mode", "user", "pool"];
const VALUES = ["a", "b"];

function entriesIn(entry: Entry): Entry[] {
  return [entry, ...entry.children.flatMap(entriesIn)];
}

function dataOf({ kind, value, children }: Entry): unknown {
  if (kind === "value") return value;
  if (kind === "list") return children.map(dataOf);
  return Object.fromEntries(children.map((child) => [child.name, dataOf(child)]));
}

function hasDistinctItems({ kind, children }: Entry): boolean {
  return (
    kind !== "list" ||
    new Set(children.map((child) => JSON.stringify(dataOf(child)))).size === children.length
  );
}

function hasDistinctNames({ kind, children }: Entry): boolean {
  return kind !== "block" || new Set(children.map(({ name }) => name)).size === children.length;
}

/** Returns whether the text of a document shows each entry and tells it from its siblings. */
function isUnambiguous(root: Entry): boolean {
  const isEmpty = ({ kind, children }: Entry) => kind !== "value" && children.length === 0;
  return entriesIn(root).every(
    (entry) => !isEmpty(entry) && hasDistinctItems(entry) && hasDistinctNames(entry),
  );
}

/** Returns the edited copy of a document, or undefined if the edit does not apply to it. */
function applied(edit: Edit, root: Entry): Entry | undefined {
  const copy = structuredClone(root);
  return edit(copy) ? copy : undefined;
}

/** Draws documents and edits in one format. */
class Author {
  readonly #format: Format;
  readonly #draw: Draw;
  #nextId = 0;

  constructor(format: Format, draw: Draw) {
    this.#format = format;
    this.#draw = draw;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#draw(choices.length)]!;
  }

  entry(kind: Entry["kind"], depth: number, name: string): Entry {
    const entry: Entry = { id: this.#nextId++, name, kind, value: this.pick(VALUES), children: [] };
    if (kind === "value") return entry;
    const start = this.#draw(2);
    for (const childName of NAMES.slice(start, start + 1 + this.#draw(3))) {
      entry.children.push(this.entry(this.pick(this.#format.childKinds(depth, kind)), depth + 1, childName));
      if (!isUnambiguous(entry)) entry.children.pop();
    }
    return entry;
  }

  /**
   * Draws an edit to `root`. It has several readings if it puts an entry between two others, because it can mean the place after the one
   * or before the other.
   */
  edit(kind: EditKind, root: Entry, newText: string): Edit[] {
    const find = (document: Entry, { id }: Entry) => entriesIn(document).find((entry) => entry.id === id);
    const parentOf = (document: Entry, { id }: Entry) =>
      entriesIn(document).find(({ children }) => children.some((child) => child.id === id));
    const depthOf = (entry: Entry): number => (entry === root ? 0 : 1 + depthOf(parentOf(root, entry)!));
    const entries = entriesIn(root).slice(1);
    const target = this.pick(kind === "change" ? entries.filter((entry) => entry.kind === "value") : entries);
    const update =
      (change: (entry: Entry, parent: Entry) => void): Edit =>
      (document) => {
        const entry = find(document, target);
        if (entry) change(entry, parentOf(document, target)!);
        return entry !== undefined;
      };
    const remove = update((entry, { children }) => children.splice(children.indexOf(entry), 1));
    const insert = (parent: Entry, take: (document: Entry) => Entry | undefined): Edit[] => {
      const siblings = parent.children.filter((child) => kind !== "move" || child !== target);
      const index = this.#draw(siblings.length + 1);
      return [0, 1].map((offset) => (document) => {
        const entry = take(document);
        const children = find(document, parent)?.children;
        if (entry === undefined || children === undefined) return false;
        const neighbour = siblings[index - offset];
        const at = children.findIndex(({ id }) => id === neighbour?.id);
        children.splice(at >= 0 ? at + offset : offset === 0 ? children.length : 0, 0, entry);
        return true;
      });
    };
    switch (kind) {
      case "change":
        return [update((entry) => Object.assign(entry, { value: newText }))];
      case "rename":
        return [update((entry) => Object.assign(entry, { name: newText }))];
      case "remove":
        return [remove];
      case "nest": {
        const id = this.#nextId++;
        return [
          update((entry, { children }) => {
            children[children.indexOf(entry)] = {
              id,
              name: newText,
              kind: "block",
              value: "",
              children: [entry],
            };
          }),
        ];
      }
      case "add": {
        const added = this.entry(target.kind, depthOf(target), this.pick([newText, ...NAMES]));
        return insert(parentOf(root, target)!, () => structuredClone(added));
      }
      case "move": {
        const peer = this.pick(entries.filter((entry) => depthOf(entry) === depthOf(target)));
        const parent = parentOf(root, peer)!;
        const readings = insert(parent, (document) => {
          const entry = find(document, target);
          return remove(document) ? entry : undefined;
        });
        const moved = find(applied(readings[0]!, root)!, parent)!.children;
        const [from, to] = [parent.children.indexOf(target), moved.findIndex(({ id }) => id === target.id)];
        const swap: Edit = (document) => {
          const children = find(document, parent)?.children;
          if (children?.length !== moved.length) return false;
          children.splice(to, 0, ...children.splice(from, 1));
          return true;
        };
        // A move past one neighbour can also mean that the neighbour has moved.
        return from >= 0 && Math.abs(from - to) === 1 ? [...readings, swap] : readings;
      }
    }
  }
}

/** Returns the less indented lines above the first line that contains a word. */
function parentsOf(word: string, text: string): string[] {
  const lines = text.split("\n");
  const index = lines.findIndex((line) => line.includes(word));
  const parents: string[] = [];
  for (const line of lines.slice(0, Math.max(index, 0)).reverse())
    if (line.search(/\S|$/) < (parents.at(-1) ?? lines[index]!).search(/\S|$/)) parents.push(line);
  return parents;
}

/** The kinds that the first and the second edit can have. */
type Kinds = readonly [first: readonly EditKind[], second: readonly EditKind[]];

/** Draws a document and two edits, undoes the first, and checks the result. Returns whether it is a merge. */
async function runTrial(format: Format, draw: Draw, kinds: Kinds): Promise<boolean> {
  const author = new Author(format, draw);
  const style = draw(4);
  const good = author.entry(format.rootKind ?? "block", 0, "");
  const mistake = applied(author.edit(author.pick(kinds[0]), good, "first")[0]!, good)!;
  fc.pre(isUnambiguous(mistake));
  const readings = author.edit(author.pick(kinds[1]), mistake, "second");
  const later = applied(readings[0]!, mistake)!;
  fc.pre(isUnambiguous(later));
  const texts = [good, mistake, later].map((root) => format.print(dataOf(root), style)) as [
    string,
    string,
    string,
  ];
  fc.pre(new Set(texts).size === 3);

  const result = await undoMistake(...texts);
  const report = [...texts, result ?? "conflict"].join("\n=====\n");
  const parents = parentsOf("second", texts[2]);
  if (result === undefined) {
    const isTwoSettings = kinds.flat().every((kind) => kind === "change") && texts[2].includes("first");
    const isParentUndone = parents.some((line) => line.includes("first"));
    assert.ok(!isTwoSettings || isParentUndone, `changes to different settings must merge:\n${report}`);
    return false;
  }
  const expected = readings.map((edit) => applied(edit, good)).filter((root) => root !== undefined);
  // If the second edit adds an item that the first has removed, the texts cannot tell that from a repair.
  fc.pre(expected.flatMap(entriesIn).every(hasDistinctItems));
  assert.deepEqual(parentsOf("second", result), parents, `the second edit has other parents:\n${report}`);
  const parsed = await Promise.try(format.parse, result).catch((error: Error) => error);
  assert.ok(
    expected.some((root) => isDeepStrictEqual(parsed, dataOf(root))),
    `the result is not the second edit:\n${report}`,
  );
  return true;
}

describe("planUndo with merges of text that has blocks", () => {
  for (const [name, values] of Object.entries(cases))
    it(`${values.length === 3 ? "leaves a conflict" : "merges"} with ${name}`, async () => {
      for (const lineBreak of ["\n", "\r\n"]) {
        const [good, mistake, later, result] = values.map((text) => text!.replaceAll("|", lineBreak));
        assert.equal(await undoMistake(good!, mistake!, later!), result);
      }
    });

  it("merges inside lists that are nested deeper than the call stack", async () => {
    const text = (a: number, b: number) => `${"- ".repeat(20_000)}a: ${a}\n${"  ".repeat(20_000)}b: ${b}\n`;
    assert.equal(await undoMistake(text(1, 1), text(1, 2), text(2, 2)), text(2, 1));
  });

  for (const [name, format] of Object.entries(formats)) {
    /** Returns the number of trials that ended with a merge. */
    const countMerges = async (...kinds: Kinds) => {
      let count = 0;
      await fc.assert(
        fc.asyncProperty(fc.noShrink(fc.noBias(fc.gen())), async (generate) => {
          if (await runTrial(format, (limit) => generate(fc.nat, limit - 1), kinds)) count++;
        }),
        { numRuns: RUNS },
      );
      return count;
    };

    it(`undoes the first of two random edits to ${name}, and gets exactly the second or a conflict`, async () => {
      assert.ok((await countMerges(format.editKinds, format.editKinds)) > RUNS / 10);
    });

    it(`undoes a random addition to or removal from ${name}, and keeps a later change in its block`, async () => {
      assert.ok((await countMerges(["add", "remove"], ["change"])) > RUNS / 10);
    });

    it(`merges random changes to different settings of ${name}`, async () => {
      assert.ok((await countMerges(["change"], ["change"])) > RUNS / 2);
    });
  }
});
