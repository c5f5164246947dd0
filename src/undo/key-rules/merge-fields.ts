/**
 * The three-way merge of JSON by field. The result consists of slices of the inputs, so it keeps their formatting, order and numbers.
 * An array is one value. So is an object that has a name twice, because parsers disagree about its meaning (RFC 8259, section 4).
 */

import { type Node, parseTree } from "jsonc-parser";
import { decode, type Merged, mapSides, type Sides } from "./mergeable-text.ts";

/** A node with the text that its offsets refer to. */
interface Value {
  readonly source: string;
  readonly node: Node;
}

interface Field {
  readonly name: string;
  /** The comma and the white space since the preceding field. It is undefined for the first field. */
  readonly separator: string | undefined;
  /** The name and the colon, with their white space. */
  readonly label: string;
  readonly value: Value;
}

interface JsonObject {
  readonly fields: ReadonlyMap<string, Field>;
  /** The text before the first field and after the last one, with the braces. */
  readonly head: string;
  readonly tail: string;
}

/** Merges three valid JSON texts. Returns undefined if both sides have changed a field in different ways. */
export function mergeFields(texts: Sides<string>): Merged | undefined {
  return unlessTooDeep(() => {
    const values = mapSides(texts, parse);
    const merged = mergeValues(values);
    const { node } = values.theirs;
    const [before, after] = [texts.theirs.slice(0, node.offset), texts.theirs.slice(endOf(node))];
    return merged && { ...merged, text: before + merged.text + after };
  });
}

/** Returns whether two valid JSON texts differ at most in formatting and in the order of fields. */
export function haveSameFields(left: string, right: string): boolean {
  return unlessTooDeep(() => isSame(parse(left), parse(right))) === true;
}

/** A stored value can be nested more deeply than the stack allows. */
function unlessTooDeep<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

/** An undefined value is a missing field, whose text is empty. */
function mergeValues(values: Sides<Value | undefined>): Merged | undefined {
  const { base, ours, theirs } = values;
  if (textOf(base) === textOf(ours)) return { text: textOf(theirs), isOverlapping: false };
  const objects = mapSides(values, objectOf);
  if (objects.base && objects.ours && objects.theirs) return mergeObjects(objects as Sides<JsonObject>);
  if (isSame(base, ours)) return { text: textOf(theirs), isOverlapping: false };
  if (isSame(base, theirs)) return { text: textOf(ours), isOverlapping: false };
  return isSame(ours, theirs) ? { text: textOf(theirs), isOverlapping: true } : undefined;
}

function mergeObjects(objects: Sides<JsonObject>): Merged | undefined {
  const { ours, theirs } = objects;
  const parts: string[] = [];
  let isOverlapping = false;
  const separatorOf = separatorsFor(objects);
  for (const field of inMergedOrder(objects)) {
    const merged = mergeValues(mapSides(objects, ({ fields }) => fields.get(field.name)?.value));
    if (merged === undefined) return undefined;
    isOverlapping ||= merged.isOverlapping;
    if (merged.text !== "")
      parts.push((parts.length > 0 ? separatorOf(field) : "") + field.label + merged.text);
  }
  // An empty object has other white space than one with fields.
  const layout = [theirs, ours].find(({ fields }) => (fields.size === 0) === (parts.length === 0));
  return { text: layout ? layout.head + parts.join("") + layout.tail : "{}", isOverlapping };
}

/** Returns every field of the three objects. One that `theirs` lacks follows the field that precedes it in `ours`. */
function inMergedOrder({ base, ours, theirs }: Sides<JsonObject>): Field[] {
  const followers = new Map<string | undefined, Field[]>();
  let previous: string | undefined;
  for (const field of ours.fields.values()) {
    if (theirs.fields.has(field.name)) previous = field.name;
    else if (followers.has(previous)) followers.get(previous)?.push(field);
    else followers.set(previous, [field]);
  }
  return [
    ...(followers.get(undefined) ?? []),
    ...[...theirs.fields.values()].flatMap((field) => [field, ...(followers.get(field.name) ?? [])]),
    ...[...base.fields.values()].filter(({ name }) => !ours.fields.has(name) && !theirs.fields.has(name)),
  ];
}

/** Returns a function that gives a field its own separator if that fits the layout of `theirs`, and otherwise a typical one. */
function separatorsFor({ ours, theirs }: Sides<JsonObject>): (field: Field) => string {
  const [, theirSecond] = theirs.fields.values();
  const [, ourSecond] = ours.fields.values();
  const isSameLayout = theirs.fields.size === 0 || ours.head === theirs.head;
  const typical = theirSecond?.separator ?? (isSameLayout ? ourSecond?.separator : undefined);
  return ({ name, label }) =>
    theirs.fields.get(name)?.separator ??
    (isSameLayout ? ours.fields.get(name)?.separator : undefined) ??
    typical ??
    `,${theirs.head.slice(1) || (label.endsWith(" ") ? " " : "")}`;
}

/** Compares numbers by their text, because a double cannot distinguish large ones. */
function isSame(left: Value | undefined, right: Value | undefined): boolean {
  if (left === undefined || right === undefined) return left === right;
  if (textOf(left) === textOf(right)) return true;
  if (left.node.type !== right.node.type) return false;
  if (left.node.type === "string") return stringOf(left) === stringOf(right);
  const [one, other] = [objectOf(left)?.fields, objectOf(right)?.fields];
  if (one && other)
    return (
      one.size === other.size && [...one].every(([name, { value }]) => isSame(value, other.get(name)?.value))
    );
  const [items, otherItems] = [childrenOf(left), childrenOf(right)];
  return (
    left.node.children !== undefined &&
    items.length === otherItems.length &&
    items.every((item, index) => isSame(item, otherItems[index]))
  );
}

/** Returns undefined unless the value is an object with unique names. */
function objectOf(object: Value | undefined): JsonObject | undefined {
  if (object?.node.type !== "object") return undefined;
  const { source, node } = object;
  const fields = new Map<string, Field>();
  let end = node.offset + 1;
  for (const property of childrenOf(object)) {
    const [key, value] = childrenOf(property) as [Value, Value];
    const name = stringOf(key);
    if (fields.has(name)) return undefined;
    const separator = fields.size > 0 ? source.slice(end, key.node.offset) : undefined;
    fields.set(name, { name, separator, label: source.slice(key.node.offset, value.node.offset), value });
    end = endOf(value.node);
  }
  const head = source.slice(node.offset, node.children?.[0]?.offset ?? end);
  return { fields, head, tail: source.slice(end, endOf(node)) };
}

function parse(source: string): Value {
  return { source, node: parseTree(source) as Node };
}

function childrenOf({ source, node }: Value): Value[] {
  return (node.children ?? []).map((child) => ({ source, node: child }));
}

/** Returns the meaning of a string, which is the same with and without escapes. */
function stringOf(value: Value): string {
  return JSON.parse(decode(textOf(value)));
}

function textOf(value: Value | undefined): string {
  return value?.source.slice(value.node.offset, endOf(value.node)) ?? "";
}

function endOf({ offset, length }: Node): number {
  return offset + length;
}
