/** The state of the key browser. It is immutable, so each change creates a new object. */

import type { HistoryChange, KeyValue, MetaStoreError } from "../../client/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import type { Segment } from "../styled-line.ts";

/** One row of the key tree or of the search results. */
export interface Row {
  readonly type: "key" | "prefix";
  readonly path: ByteString;
  /** Length of the part of `path` that the row's parent already shows, in bytes. */
  readonly parentLength: number;
  readonly depth: number;
  /** The revision of the key's last change, or 0 for a prefix. */
  readonly modRevision: number;
  /** Monotonic time at which the browser saw the key appear or change. Not set for a prefix. */
  readonly changedAtMs?: number | undefined;
  /** True if the row no longer exists. A refresh that covers such a row keeps it only if it is selected. */
  readonly isDeleted?: boolean;
}

export interface RowList {
  readonly rows: readonly Row[];
  readonly cursor: number;
  /** True if rows may follow the last one. */
  readonly hasMore: boolean;
}

/** The part of the key tree that has been read. */
export interface Tree extends RowList {
  readonly expanded: ReadonlySet<ByteString>;
  /** False if the first rows were dropped to limit memory. */
  readonly hasStart: boolean;
  /** The revision of the last read, or 0 before the first one. */
  readonly revision: number;
}

export interface Search extends RowList {
  readonly text: string;
  readonly scannedKeys: number;
  readonly isRunning: boolean;
}

/** The current content of a row. `kv` is undefined if the key does not exist. */
export type Content =
  | { readonly type: "key"; readonly path: ByteString; readonly kv: KeyValue | undefined }
  | { readonly type: "prefix"; readonly path: ByteString; readonly keys: number };

/** One change of a key, with the value that the change replaced. */
export interface Version {
  readonly change: HistoryChange;
  /** The previous value. It is undefined if the key did not exist, and "compacted" if it is unknown. */
  readonly before: Buffer | undefined | "compacted";
  /** The revision that was read to find this change. */
  readonly readRevision: number;
}

export interface History {
  /** The change on display. It is undefined while the first one is read. */
  readonly version: Version | undefined;
  /** The read revisions of the newer changes that the user has stepped past, newest first. */
  readonly newer: readonly number[];
  readonly isLoading: boolean;
}

/** A write that applies only if the key is still as in `current`. An undefined `value` deletes the key. */
export interface Write {
  readonly key: ByteString;
  readonly current: KeyValue | undefined;
  readonly value: Buffer | undefined;
}

/** A question at the bottom of the screen, which receives all typed text. */
export type Prompt =
  | { readonly kind: "search"; readonly typed: string }
  | { readonly kind: "edit"; readonly typed: string; readonly current: KeyValue }
  | { readonly kind: "confirm"; readonly typed: string; readonly write: Write };

export type Format = "text" | "json" | "hex" | "diff";

export interface BrowserState {
  readonly root: ByteString;
  readonly canWrite: boolean;
  readonly tree: Tree;
  /** The search whose results replace the tree. */
  readonly search: Search | undefined;
  readonly content: Content | undefined;
  readonly history: History | undefined;
  readonly focus: "list" | "value" | "help";
  /** The format that the user chose. If it is undefined, the format depends on the value. */
  readonly format: Format | undefined;
  /** The first row of the value that is on the screen. */
  readonly scroll: number;
  readonly prompt: Prompt | undefined;
  readonly isWriting: boolean;
  readonly notice: Segment | undefined;
  readonly treeError: MetaStoreError | undefined;
  readonly contentError: MetaStoreError | undefined;
}

export function initialBrowserState(root: ByteString, canWrite: boolean): BrowserState {
  return {
    root,
    canWrite,
    tree: { rows: [], cursor: 0, hasMore: true, expanded: new Set(), hasStart: true, revision: 0 },
    search: undefined,
    content: undefined,
    history: undefined,
    focus: "list",
    format: undefined,
    scroll: 0,
    prompt: undefined,
    isWriting: false,
    notice: undefined,
    treeError: undefined,
    contentError: undefined,
  };
}

export function selectedRow({ search, tree }: BrowserState): Row | undefined {
  const { rows, cursor } = search ?? tree;
  return rows[cursor];
}

export function isSameRow(left: Row | Content | undefined, right: Row | Content | undefined): boolean {
  return left?.type === right?.type && left?.path === right?.path;
}
