/** Runs the key browser: holds its state, sends its requests, and discards responses that are out of date. */

import type { MetaStoreError } from "../../../client/index.ts";
import { failureText } from "../../../monitor/index.ts";
import type { KeyPress } from "../screen-state.ts";
import type { Size } from "../screen-store.ts";
import { toned } from "../styled-line.ts";
import { browserFrame, type Frame } from "./frame.ts";
import { pressInBrowser } from "./keys.ts";
import { commitWrite, readContent, readVersion, searchKeys } from "./requests.ts";
import { type BrowserState, initialBrowserState, isSameRow, selectedRow, type Write } from "./state.ts";
import { mergeSlice, readSlice, type TreeSource } from "./tree.ts";
import { ValuePaneCache } from "./value-pane.ts";

/**
 * Maximum number of steps back through a key's history that the key browser remembers. Stepping forward past
 * the newest remembered change shows the key's current value.
 */
const newerChangesMax = 10_000;

export interface BrowserOptions extends TreeSource {
  readonly canWrite: boolean;
}

/** The callbacks through which the key browser talks to the dashboard that displays it. */
export interface BrowserHost {
  size(): Size;
  onChange(): void;
  /**
   * Receives the key browser's unexpected errors, that is, all errors other than failed requests to the
   * cluster.
   */
  onError(error: unknown): void;
}

export class KeyBrowser {
  readonly #options: BrowserOptions;
  readonly #host: BrowserHost;
  readonly #panes = new ValuePaneCache();
  readonly #tree: Refresher;
  readonly #content: Refresher;
  #state: BrowserState;
  #isOpen = false;
  /** The id of the key browser's latest search. A running search stops when its own id no longer matches. */
  #searches = 0;

  constructor(options: BrowserOptions, host: BrowserHost) {
    this.#options = options;
    this.#host = host;
    this.#state = initialBrowserState(options.root, options.canWrite);
    this.#tree = new Refresher(() => this.#readTree(), host.onError);
    this.#content = new Refresher(() => this.#readContent(), host.onError);
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Starts reading the keys and the selected value for the key browser, and refreshes them periodically. */
  open(): void {
    this.#isOpen = true;
    this.#tree.refresh();
    this.#content.refresh();
  }

  /** Stops the key browser's periodic reads and any running search. Its state is kept for the next `open`. */
  close(): void {
    this.#isOpen = false;
    this.#tree.stop();
    this.#content.stop();
    this.#searches++;
    const { search } = this.#state;
    if (search !== undefined) this.#set({ search: { ...search, isRunning: false } });
  }

  frame(): Frame {
    return browserFrame(this.#state, this.#host.size(), this.#panes, performance.now());
  }

  /**
   * Handles a key press in the key browser. Returns whether the dashboard must quit or switch to its cluster
   * view, or undefined for neither.
   */
  press(key: KeyPress): "quit" | "showCluster" | undefined {
    const { tree } = this.#state;
    const { effect, ...change } = pressInBrowser(this.#state, key, this.frame());
    this.#set(change);
    if (this.#state.tree !== tree) this.#tree.refresh();
    switch (effect?.kind) {
      case "search":
        this.#search(effect.text).catch(this.#host.onError);
        return undefined;
      case "older":
      case "newer":
        this.#step(effect.kind).catch(this.#host.onError);
        return undefined;
      case "write":
        this.#write(effect.write).catch(this.#host.onError);
        return undefined;
      default:
        return effect?.kind;
    }
  }

  #set(change: Partial<BrowserState>): void {
    const selected = selectedRow(this.#state);
    this.#state = { ...this.#state, ...change };
    if (!isSameRow(selected, selectedRow(this.#state))) {
      this.#state = {
        ...this.#state,
        history: undefined,
        contentError: undefined,
        format: undefined,
        scroll: 0,
      };
      if (this.#isOpen) this.#content.refresh();
    }
    this.#host.onChange();
  }

  /**
   * Returns `error` if it comes from a failed request to the cluster. Rethrows any other error, because that is
   * unexpected.
   */
  #failure(error: unknown): MetaStoreError {
    if (error instanceof this.#options.library.MetaStoreError) return error;
    throw error;
  }

  async #readTree(): Promise<void> {
    const asked = this.#state.tree;
    try {
      const slice = await readSlice(this.#options, asked, Math.max(10, this.#host.size().rows));
      const { tree } = this.#state;
      // The key press that made the slice useless has already requested the next one.
      if (tree.expanded !== asked.expanded || tree.hasStart !== asked.hasStart) return;
      this.#set({ tree: mergeSlice(tree, slice, performance.now()) ?? tree, treeError: undefined });
    } catch (error) {
      const treeError = this.#failure(error);
      // A compaction between two requests of one read is harmless, because the next read uses a new revision.
      if (treeError.etcdCode !== "compacted") this.#set({ treeError });
    }
  }

  async #readContent(): Promise<void> {
    const row = selectedRow(this.#state);
    if (row === undefined) return;
    const change = await readContent(this.#options, row, this.#state.content).then(
      (content) => ({ content, contentError: undefined }),
      (error) => ({ contentError: this.#failure(error) }),
    );
    if (isSameRow(row, selectedRow(this.#state))) this.#set(change);
  }

  async #search(text: string): Promise<void> {
    const id = ++this.#searches;
    const current = () => (id === this.#searches ? this.#state.search : undefined);
    const search = { text, rows: [], cursor: 0, hasMore: true, scannedKeys: 0, isRunning: true };
    this.#set({ search, focus: "list" });
    try {
      for await (const results of searchKeys(this.#options, text)) {
        const shown = current();
        if (shown === undefined) return;
        this.#set({ search: { ...shown, ...results } });
      }
    } catch (error) {
      const notice = toned(`The search failed: ${failureText(this.#failure(error))}.`, "bad");
      const shown = current();
      if (shown !== undefined) this.#set({ search: { ...shown, isRunning: false }, notice });
    }
  }

  async #step(direction: "older" | "newer"): Promise<void> {
    const from = this.#state.history;
    if (from?.isLoading) return;
    const { version, newer = [] } = from ?? {};
    if (direction === "newer" && newer.length === 0) return this.#set({ history: undefined, scroll: 0 });
    const revision = direction === "newer" ? newer.at(-1)! : (version?.change.revision ?? 1) - 1;
    const loading = { version, newer, isLoading: true };
    this.#set({ history: loading, ...(from === undefined ? { format: undefined } : {}) });
    const found = await readVersion(this.#options, selectedRow(this.#state)!.path, revision).catch(
      (error) => `Cannot read the history: ${failureText(this.#failure(error))}.`,
    );
    if (this.#state.history !== loading) return;
    if (typeof found === "string") {
      const texts: Record<string, string> = {
        none: "The key has no older change.",
        compacted: `The ${direction} changes are unavailable, because the history has been compacted.`,
      };
      return this.#set({ history: from, notice: toned(texts[found] ?? found, "warning") });
    }
    const passed = version === undefined ? [] : [...newer, version.readRevision].slice(-newerChangesMax);
    const history = {
      version: found,
      newer: direction === "older" ? passed : newer.slice(0, -1),
      isLoading: false,
    };
    this.#set({ history, scroll: 0 });
  }

  async #write(write: Write): Promise<void> {
    this.#set({ isWriting: true, notice: toned("Writing.", "dim") });
    const notice = await commitWrite(this.#options, write).catch((error) => {
      const failure = this.#failure(error);
      const outcome =
        failure.outcome === "unknown" ? "The write may or may not have been applied" : "Nothing was written";
      return toned(`${outcome}: ${failureText(failure)}.`, "bad");
    });
    this.#set({ isWriting: false, notice, history: undefined, scroll: 0 });
    if (this.#isOpen) this.open();
  }
}

const intervalMs = 500;
/**
 * After a slow refresh, the key browser pauses for this multiple of the refresh's duration, up to
 * `pauseMsMax`, to limit the server's load.
 */
const pauseFactor = 4;
const pauseMsMax = 5_000;

/** Refreshes the displayed data periodically. A refresh starts only after the previous one has finished. */
class Refresher {
  readonly #read: () => Promise<void>;
  readonly #onError: (error: unknown) => void;
  #timer: NodeJS.Timeout | undefined;
  #isRunning = false;
  #isDue = false;
  #isStopped = true;

  constructor(read: () => Promise<void>, onError: (error: unknown) => void) {
    this.#read = read;
    this.#onError = onError;
  }

  /**
   * Refreshes the key browser's data now, or as soon as the refresh in progress ends, and then periodically.
   */
  refresh(): void {
    clearTimeout(this.#timer);
    this.#isStopped = false;
    this.#isDue = true;
    if (!this.#isRunning) this.#run().catch(this.#onError);
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#isStopped = true;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    let startedMs = 0;
    while (this.#isDue && !this.#isStopped) {
      this.#isDue = false;
      startedMs = performance.now();
      await this.#read();
    }
    this.#isRunning = false;
    const pauseMs = Math.min(pauseMsMax, Math.max(intervalMs, pauseFactor * (performance.now() - startedMs)));
    if (!this.#isStopped) this.#timer = setTimeout(() => this.refresh(), pauseMs);
  }
}
