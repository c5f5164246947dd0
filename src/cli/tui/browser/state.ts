/** The state of the key browser. It is immutable, so each change creates a new object. */

import type { HistoryChange, KeyValue, MetaStoreError, Stamp } from "../../../client/index.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import type { Segment } from "../styled-line.ts";

/** A key or a prefix, as one row of the key browser's tree or search results. */
export interface Row {
  readonly type: "key" | "prefix";
  readonly path: ByteString;
  /**
   * Number of bytes at the start of `path` that the parent prefix already shows in the key browser's tree.
   */
  readonly parentLength: number;
  readonly depth: number;
  /** The key's modRevision, or 0 if this row of the key browser shows a prefix. */
  readonly modRevision: number;
  /** Monotonic time at which the browser saw the key appear or change. Not set for a prefix. */
  readonly changedAtMs?: number | undefined;
  /**
   * True if the key or prefix no longer exists. When the key browser rereads that part of its tree, it keeps
   * such an entry only if the cursor is on it.
   */
  readonly isDeleted?: boolean;
}

export interface RowList {
  readonly rows: readonly Row[];
  readonly cursor: number;
  /** True if more keys or prefixes may follow the last one that the key browser has loaded. */
  readonly hasMore: boolean;
}

/** The part of the tree of keys and prefixes that the key browser has loaded. */
export interface Tree extends RowList {
  readonly expanded: ReadonlySet<ByteString>;
  /** False if the key browser has dropped the first rows of its tree to limit memory. */
  readonly hasStart: boolean;
  /** The revision at which the key browser last read its tree, or 0 before the first read. */
  readonly revision: number;
}

export interface Search extends RowList {
  readonly text: string;
  readonly scannedKeys: number;
  readonly isRunning: boolean;
}

/**
 * What the key browser shows for the selected key (its value) or prefix (its number of keys). `kv` is
 * undefined if the key does not exist.
 */
export type Content =
  | {
      readonly type: "key";
      readonly path: ByteString;
      readonly kv: KeyValue | undefined;
      readonly stamp?: Stamp | undefined;
    }
  | { readonly type: "prefix"; readonly path: ByteString; readonly keys: number };

/** One change of a key, with the value that the change replaced. */
export interface Version {
  readonly change: HistoryChange;
  /**
   * The key's value before this change. It is undefined if the key did not exist, and "compacted" if a
   * compaction has removed that value.
   */
  readonly before: Buffer | undefined | "compacted";
  /**
   * A revision at which this change was the key's latest one. Reading the key's history at this revision finds
   * the change again.
   */
  readonly readRevision: number;
}

export interface History {
  /**
   * The change of the selected key that the key browser's history view displays. Undefined until the view has
   * loaded a change.
   */
  readonly version: Version | undefined;
  /**
   * The revisions that the user has stepped back from in the key browser's history view, newest first. They are
   * needed to step forward again.
   */
  readonly newer: readonly number[];
  readonly isLoading: boolean;
}

/**
 * A put or delete that the user makes in the key browser. It succeeds only if the key has not changed since it
 * was read as `current`. An undefined `value` means a delete.
 */
export interface Write {
  readonly key: ByteString;
  readonly current: KeyValue | undefined;
  readonly value: Buffer | undefined;
}

/**
 * An input prompt at the bottom of the key browser. It asks for a search text, a new value or the confirmation
 * of a write.
 */
export type Prompt =
  | { readonly kind: "search"; readonly typed: string }
  | { readonly kind: "edit"; readonly typed: string; readonly current: KeyValue }
  | { readonly kind: "confirm"; readonly typed: string; readonly write: Write };

export type Format = "text" | "json" | "hex" | "diff";

export interface BrowserState {
  readonly root: ByteString;
  readonly canWrite: boolean;
  readonly tree: Tree;
  /** The key browser's active search, if any. Its results are shown instead of the key tree. */
  readonly search: Search | undefined;
  readonly content: Content | undefined;
  readonly history: History | undefined;
  readonly focus: "list" | "value" | "help";
  /**
   * The display format that the user chose for values. If undefined, the key browser picks one to suit the
   * value.
   */
  readonly format: Format | undefined;
  /** The index of the first visible line in the key browser's value pane. */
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
