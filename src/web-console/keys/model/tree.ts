/**
 * The model of the key tree. It lists one folder level at a time, in pages, and only where the user is looking:
 * a change marks folders as stale, and `sync` reads again just the stale rows that are on the screen. The number
 * of requests per refresh therefore depends neither on the number of keys nor on the rate of writes.
 */

import type { Bytes } from "./bytes.ts";

export const DELIMITER = "/";
/** Maximum number of concurrent listings. A browser opens at most six connections to one origin. */
const LISTINGS_MAX = 3;

/** A key, or a folder that stands for all keys that start with `path`. */
export interface Entry {
  readonly path: Bytes;
  readonly isFolder: boolean;
  /** Number of keys in a folder, if known. */
  readonly count?: number;
  readonly hasLease?: boolean;
}

export interface Page {
  /** The entries in key order. */
  readonly entries: readonly Entry[];
  readonly hasMore: boolean;
  /** Number of keys from the start of the page to the end of the folder. */
  readonly count: number;
}

/** Reads the entries of a folder that follow the path `after`, or its first entries. */
export type List = (prefix: Bytes, after: Bytes | undefined) => Promise<Page>;

interface Folder {
  readonly prefix: Bytes;
  /** The keys and subfolders loaded so far. An entry is stale if its `generation` is lower than the folder's. */
  entries: (Entry & { readonly generation: number })[];
  /** Incremented whenever the folder may have changed. */
  generation: number;
  /**
   * The value that `generation` had when the last finished request for the folder's entries started, or -1 if
   * none has finished.
   */
  listed: number;
  hasMore: boolean;
  /** If set, the entries up to this path are not loaded, because the tree has skipped to a key after them. */
  after?: Bytes | undefined;
  /** A path to load next, wherever it is in the folder. The folder's prefix stands for its start. */
  sought?: Bytes | undefined;
  /** Number of keys in the folder. It is kept only for the top level. */
  count?: number;
  error?: unknown;
}

/** A line of the tree. A row without an `entry` stands for a part of its folder that is not loaded. */
export interface Row {
  readonly id: string;
  readonly entry?: Entry;
  readonly folder: Readonly<Folder>;
  /** The row's index among the loaded entries of its folder, or -1 for the row that stands for the skipped ones. */
  readonly index: number;
  readonly depth: number;
  readonly isExpanded: boolean;
}

export function rowId({ path, isFolder }: Entry): string {
  return (isFolder ? "d" : "k") + path;
}

/** Returns the folders that contain a key, outermost first: `a/` and `a/b/` for `a/b/c`. */
function foldersOf(key: Bytes): Bytes[] {
  const folders: Bytes[] = [];
  for (let at = key.indexOf(DELIMITER); at >= 0; at = key.indexOf(DELIMITER, at + 1)) {
    folders.push(key.slice(0, at + 1));
  }
  return folders;
}

/** Returns a path that sorts before `path`, and after all but contrived keys that also do. */
function justBefore(path: Bytes): Bytes {
  const last = path.charCodeAt(path.length - 1);
  return path.slice(0, -1) + (last === 0 ? "" : `${String.fromCharCode(last - 1)}\xff`);
}

/** Returns whether a path is within the loaded part of a folder. */
function isLoaded({ after, entries, hasMore }: Folder, path: Bytes): boolean {
  const last = entries.at(-1)?.path;
  return (after === undefined || path > after) && (!hasMore || (last !== undefined && path <= last));
}

function hasFailed({ error, listed, generation }: Folder): boolean {
  return error !== undefined && listed === generation;
}

function newFolder(prefix: Bytes): Folder {
  return { prefix, entries: [], generation: 0, listed: -1, hasMore: true };
}

export class Tree {
  readonly #list: List;
  readonly #root: Folder;
  readonly #isRootFixed: boolean;
  /** The expanded folders by prefix. Collapsing a folder discards its entries. */
  readonly #expanded = new Map<Bytes, Folder>();
  #rows: Row[] | undefined;

  /** @param root - The top level of the tree: a prefix to list, or a fixed list of keys and folders. */
  constructor(list: List, root: Bytes | readonly Entry[]) {
    this.#list = list;
    this.#isRootFixed = typeof root !== "string";
    this.#root = newFolder(typeof root === "string" ? root : "");
    if (typeof root === "string") return;
    const entries = root.map((entry) => ({ ...entry, generation: 0 }));
    Object.assign(this.#root, { entries, listed: 0, hasMore: false });
  }

  get root(): Readonly<Folder> {
    return this.#root;
  }

  get rows(): readonly Row[] {
    this.#rows ??= this.#flatten(this.#root, 0, []);
    return this.#rows;
  }

  #flatten(folder: Folder, depth: number, rows: Row[]): Row[] {
    if (folder.after !== undefined)
      rows.push({ id: `s${folder.prefix}`, folder, index: -1, depth, isExpanded: false });
    folder.entries.forEach((entry, index) => {
      const child = entry.isFolder ? this.#expanded.get(entry.path) : undefined;
      rows.push({ id: rowId(entry), entry, folder, index, depth, isExpanded: child !== undefined });
      if (child !== undefined) this.#flatten(child, depth + 1, rows);
    });
    const index = folder.entries.length;
    if (folder.hasMore || index === 0)
      rows.push({ id: `m${folder.prefix}`, folder, index, depth, isExpanded: false });
    return rows;
  }

  setExpanded(prefix: Bytes, isExpanded: boolean): void {
    if (!isExpanded) this.#expanded.delete(prefix);
    else if (!this.#expanded.has(prefix)) this.#expanded.set(prefix, newFolder(prefix));
    this.#rows = undefined;
  }

  /** Expands the folders that contain a key, and makes the next `sync` load its row. */
  reveal(key: Bytes): void {
    const fixed = this.#isRootFixed ? this.#root.entries : [];
    const scopes = fixed.filter(({ isFolder, path }) => isFolder && key.startsWith(path));
    for (const prefix of [...scopes.map(({ path }) => path), ...foldersOf(key)])
      this.setExpanded(prefix, true);
    let folder = this.#isRootFixed ? scopes[0] && this.#expanded.get(scopes[0].path) : this.#root;
    while (folder !== undefined && key.startsWith(folder.prefix)) {
      const end = key.indexOf(DELIMITER, folder.prefix.length);
      folder.sought = end < 0 ? key : key.slice(0, end + 1);
      folder = end < 0 ? undefined : this.#expanded.get(folder.sought);
    }
  }

  /** Makes the next `sync` load the folder of a row from its start. */
  rewind({ folder }: Row): void {
    (folder as Folder).sought = folder.prefix;
  }

  /** Returns the row id of the outermost collapsed folder that contains a key, if there is one. */
  collapsedFolderOf(key: Bytes): string | undefined {
    const folders = foldersOf(key).filter(({ length }) => length > this.#root.prefix.length);
    const path = folders.find((prefix) => !this.#expanded.has(prefix));
    return path === undefined ? undefined : rowId({ path, isFolder: true });
  }

  /** Marks the folders that contain `key` as stale, or all folders if there is no key. */
  invalidate(key?: Bytes): void {
    if (!this.#isRootFixed) this.#root.generation++;
    for (const folder of this.#expanded.values()) {
      if (key === undefined || key.startsWith(folder.prefix)) folder.generation++;
    }
  }

  /**
   * Reads one page for each folder that has a stale or missing row in the range [first, end) of `rows`. Calls
   * must not overlap. A failure is stored in the folder, which is read again after its next invalidation.
   *
   * @returns Whether anything was read.
   */
  async sync(first: number, end: number): Promise<boolean> {
    const starts = new Map<Folder, number>();
    for (const folder of [this.#root, ...this.#expanded.values()]) {
      if (folder.sought !== undefined && isLoaded(folder, folder.sought)) folder.sought = undefined;
      if (folder.sought !== undefined && !hasFailed(folder)) starts.set(folder, 0);
    }
    for (const { folder, index } of this.rows.slice(first, end)) {
      if (index < 0) continue;
      const isCurrent = folder.listed === folder.generation;
      const entry = folder.entries[index];
      const isStale =
        entry === undefined ? folder.hasMore || !isCurrent : entry.generation < folder.generation;
      if (isStale && !hasFailed(folder) && !starts.has(folder)) starts.set(folder, index);
    }
    const pending = starts.entries();
    const work = async (): Promise<void> => {
      for (const [folder, index] of pending)
        await (folder.sought === undefined
          ? this.#read(folder, index, folder.after)
          : this.#seek(folder, folder.sought));
    };
    await Promise.all(Array.from({ length: LISTINGS_MAX }, work));
    return starts.size > 0;
  }

  /** Loads the first page of a folder if that has `path`, and otherwise the page that starts at `path`. */
  async #seek(folder: Folder, path: Bytes): Promise<void> {
    folder.sought = undefined;
    await this.#read(folder, 0, undefined);
    if (folder.error === undefined && !isLoaded(folder, path)) await this.#read(folder, 0, justBefore(path));
    if (folder.error !== undefined) folder.sought ??= path;
  }

  /**
   * Reads one page of a folder's entries, starting at position `index`, and replaces the loaded entries in that
   * range.
   *
   * @param after - The path after which the folder's loaded entries start. If it changes, they are all replaced.
   */
  async #read(folder: Folder, index: number, after: Bytes | undefined): Promise<void> {
    const { generation } = folder;
    try {
      const page = await this.#list(folder.prefix, folder.entries[index - 1]?.path ?? after);
      if (after !== undefined && index === 0 && page.entries.length === 0)
        return await this.#read(folder, 0, undefined);
      // A page counts only the keys from its start.
      const whole =
        after !== undefined && folder === this.#root ? await this.#list(folder.prefix, undefined) : undefined;
      if (after !== folder.after) Object.assign(folder, { after, entries: [] });
      const last = page.entries.at(-1)?.path;
      const following =
        page.hasMore && last !== undefined ? folder.entries.filter(({ path }) => path > last) : [];
      const fresh = page.entries.map((entry) => ({ ...entry, generation }));
      folder.entries = [...folder.entries.slice(0, index), ...fresh, ...following];
      if (following.length === 0) folder.hasMore = page.hasMore;
      folder.count =
        whole?.count ??
        folder.entries.slice(0, index).reduce((sum, { count = 1 }) => sum + count, page.count);
      folder.error = undefined;
      // If all keys start with "/registry/", for example, the user need not expand two folders to see anything.
      const only = folder.listed < 0 && fresh.length === 1 && !page.hasMore ? fresh[0] : undefined;
      if (only?.isFolder) this.setExpanded(only.path, true);
    } catch (error) {
      folder.error = error;
    }
    folder.listed = generation;
    this.#rows = undefined;
  }
}
