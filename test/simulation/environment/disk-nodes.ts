/** The files and directories of the simulated file system (disk.ts), and what a crash leaves of them. */

import type { Prng } from "../../../src/lib/prng.ts";

const SECTOR_BYTES = 512;

export interface FileNode {
  readonly kind: "file";
  /** The content that reads return (the page cache). */
  content: Buffer;
  /** The content that survives a power loss. */
  durable: Buffer;
  pending: Change[];
  mode: number;
}

export interface DirectoryNode {
  readonly kind: "directory";
  readonly entries: Map<string, Node>;
  readonly durable: Map<string, Node>;
  pending: NameChange[];
  /**
   * Directory changes that a failed sync marked clean without writing them. They share a page, so only
   * another change to this directory makes a sync write them.
   */
  clean: NameChange[];
  mode: number;
}

export type Node = FileNode | DirectoryNode;
export type Change = { readonly at: number; readonly bytes: Buffer } | { readonly sizeBytes: number };
export type NameChange = readonly (readonly [string, Node | undefined])[];

export function fileNode(content: Buffer): FileNode {
  return { kind: "file", content, durable: Buffer.from(content), pending: [], mode: 0o600 };
}

export function directoryNode(): DirectoryNode {
  return { kind: "directory", entries: new Map(), durable: new Map(), pending: [], clean: [], mode: 0o700 };
}

export function sizeOf(node: Node): number {
  if (node.kind === "file") return node.content.length;
  let sizeBytes = 0;
  for (const child of node.entries.values()) sizeBytes += sizeOf(child);
  return sizeBytes;
}

export function change(node: DirectoryNode, names: NameChange): void {
  applyNames(node.entries, names);
  node.pending.push(...node.clean, names);
  node.clean = [];
}

export function applyNames(entries: Map<string, Node>, names: NameChange): void {
  for (const [name, node] of names) {
    if (node === undefined) entries.delete(name);
    else entries.set(name, node);
  }
}

/** Returns `content` with the change applied. Modifies the buffer in place if it is large enough. */
export function applied(content: Buffer, change: Change): Buffer {
  if ("sizeBytes" in change) {
    const resized = Buffer.alloc(change.sizeBytes);
    content.copy(resized);
    return resized;
  }
  const end = change.at + change.bytes.length;
  let target = content;
  if (end > content.length) {
    target = Buffer.alloc(end);
    content.copy(target);
  }
  change.bytes.copy(target, change.at);
  return target;
}

/**
 * Deep-copies a tree, including its durable and pending state. `copies` ensures that a node with several
 * names is copied only once.
 */
export function copyOf(node: Node, copies: Map<Node, Node>): Node {
  const known = copies.get(node);
  if (known !== undefined) return known;
  if (node.kind === "file") {
    const file: FileNode = {
      ...node,
      content: Buffer.from(node.content),
      durable: Buffer.from(node.durable),
    };
    file.pending = [...node.pending];
    copies.set(node, file);
    return file;
  }
  const directory = directoryNode();
  copies.set(node, directory);
  const namesOf = (names: Iterable<readonly [string, Node | undefined]>): [string, Node | undefined][] =>
    [...names].map(([name, child]) => [name, child && copyOf(child, copies)]);
  applyNames(directory.entries, namesOf(node.entries));
  applyNames(directory.durable, namesOf(node.durable));
  directory.pending = node.pending.map(namesOf);
  directory.clean = node.clean.map(namesOf);
  directory.mode = node.mode;
  return directory;
}

export function survivingDirectory(node: DirectoryNode, mode: "dropped" | "torn", prng: Prng): DirectoryNode {
  const names = new Map(node.durable);
  const kept = mode === "torn" ? prng.below(node.pending.length + 1) : 0;
  for (const pending of node.pending.slice(0, kept)) applyNames(names, pending);
  const survivor = directoryNode();
  survivor.mode = node.mode;
  for (const [name, child] of names) {
    const copy =
      child.kind === "file" ? survivingFile(child, mode, prng) : survivingDirectory(child, mode, prng);
    survivor.entries.set(name, copy);
    survivor.durable.set(name, copy);
  }
  return survivor;
}

function survivingFile(node: FileNode, mode: "dropped" | "torn", prng: Prng): FileNode {
  let content: Buffer = Buffer.from(node.durable);
  if (mode === "torn") {
    for (const pending of node.pending) content = tornChange(content, pending, prng);
  }
  return fileNode(content);
}

export function tornChange(content: Buffer, change: Change, prng: Prng): Buffer {
  const choice = prng.below(4);
  if (choice === 0) return content;
  if (choice === 1 || "sizeBytes" in change) return applied(content, change);
  if (choice === 2) {
    return applied(content, {
      at: change.at,
      bytes: change.bytes.subarray(0, prng.below(change.bytes.length)),
    });
  }
  const end = change.at + change.bytes.length;
  for (let at = change.at; at < end;) {
    const next = Math.min(end, at - (at % SECTOR_BYTES) + SECTOR_BYTES);
    if (prng.below(2) === 0) {
      content = applied(content, { at, bytes: change.bytes.subarray(at - change.at, next - change.at) });
    }
    at = next;
  }
  return content;
}
