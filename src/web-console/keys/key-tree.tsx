/** The key tree. Only the rows near the viewport are in the DOM. It follows the ARIA tree view pattern. */

import { useEffect, useId, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { ApiError } from "../api.ts";
import { changesUrl } from "../changes/filters.ts";
import { Badge, EmptyState, ErrorState, Icon, LoadingState, sentence } from "../components/index.ts";
import { Link } from "../router.tsx";
import { useSharedState } from "../shared-state.ts";
import { isNarrow, KeyText } from "./display.tsx";
import { changes, coalesce } from "./live.ts";
import type { Scope } from "./model/access.ts";
import type { Bytes } from "./model/bytes.ts";
import { escapeKey } from "./model/escapes.ts";
import { nameParts } from "./model/name-parts.ts";
import { DELIMITER, type Row, rowId, Tree } from "./model/tree.ts";
import { listFolder } from "./requests.ts";

/** Number of rows that are rendered and kept current above and below the viewport. */
const MARGIN_ROWS = 20;
/** How long a row stays highlighted after a change. */
const HIGHLIGHT_MS = 1_200;
const TOOLTIP_BYTES_MAX = 1_000;
const RETRY_INTERVAL_MS = 2_000;
/** Maximum indentation of a row in the key tree, in levels. */
const INDENT_LEVELS_MAX = 10;

interface KeyTreeProps {
  /** The top level of the tree: a prefix to list, or a fixed list of keys and prefixes. Changing it resets the tree. */
  readonly root: Bytes | readonly Scope[];
  readonly selected: Bytes | undefined;
  readonly onSelect: (key: Bytes) => void;
}

const isDenied = (error: unknown): boolean => error instanceof ApiError && error.problem.status === 403;

/** Keeps the rows of `tree` in the range `window` loaded and current. Returns the ids of recently changed rows. */
function useSync(tree: Tree, window: readonly [number, number]): ReadonlyMap<string, number> {
  const [, setRenders] = useState(0);
  const render = () => setRenders((count) => count + 1);
  const changedAtMs = useMemo(() => new Map<string, number>(), [tree]);
  const latest = useRef({ window, sync: () => {} }).current;
  latest.window = window;
  useLayoutEffect(() => {
    const controller = new AbortController();
    latest.sync = coalesce(async () => {
      if (await tree.sync(...latest.window)) render();
    }, controller.signal);
    const unsubscribe = changes.subscribe(() => {
      const { key } = changes.value;
      tree.invalidate(key);
      for (const id of key === undefined
        ? []
        : [rowId({ path: key, isFolder: false }), tree.collapsedFolderOf(key)])
        if (id !== undefined) changedAtMs.set(id, performance.now());
      latest.sync();
    });
    const fade = setInterval(() => {
      const { size } = changedAtMs;
      for (const [id, atMs] of changedAtMs)
        if (performance.now() - atMs > HIGHLIGHT_MS) changedAtMs.delete(id);
      if (changedAtMs.size < size) render();
    }, HIGHLIGHT_MS / 4);
    const retry = setInterval(() => {
      if (!tree.rows.slice(...latest.window).some(({ folder }) => folder.error && !isDenied(folder.error)))
        return;
      tree.invalidate();
      latest.sync();
    }, RETRY_INTERVAL_MS);
    return () => {
      controller.abort();
      unsubscribe();
      clearInterval(fade);
      clearInterval(retry);
    };
  }, [tree]);
  useLayoutEffect(() => latest.sync());
  return changedAtMs;
}

export function KeyTree({ root, selected, onSelect }: KeyTreeProps) {
  const tree = useMemo(() => new Tree(listFolder, root), [root]);
  const rowHeight = useSharedState(isNarrow) ? 38 : 28;
  const element = useRef<HTMLDivElement>(null);
  const domId = useId();
  const [, setRenders] = useState(0);
  const render = () => setRenders((count) => count + 1);
  /** State that persists between renders, such as the row with the keyboard focus and the first visible row. */
  const view = useMemo(() => ({ cursorId: "", shouldScroll: false, rows: tree.rows, top: 0 }), [tree]);
  useMemo(() => {
    if (selected === undefined) return;
    tree.reveal(selected);
    Object.assign(view, { cursorId: rowId({ path: selected, isFolder: false }), shouldScroll: true });
  }, [tree, selected]);

  const { rows } = tree;
  // Rows that appear or disappear above the viewport must not move the rows in it.
  const anchor = view.rows !== rows && view.top > 0 ? view.rows[view.top]?.id : undefined;
  const anchorAt = anchor === undefined ? -1 : rows.findIndex(({ id }) => id === anchor);
  const shift = anchorAt < 0 ? 0 : anchorAt - view.top;
  Object.assign(view, { rows, top: Math.min(view.top + shift, rows.length - 1) });
  const first = Math.max(0, view.top - MARGIN_ROWS);
  const end = view.top + Math.ceil(innerHeight / rowHeight) + MARGIN_ROWS;
  const changedAtMs = useSync(tree, [first, end]);
  const found = useMemo(() => rows.findIndex(({ id }) => id === view.cursorId), [rows, view.cursorId]);
  const cursor = found < 0 ? view.top : found;

  useLayoutEffect(() => {
    const box = element.current;
    if (box === null) return;
    if (shift !== 0) box.scrollTop += shift * rowHeight;
    if (!view.shouldScroll || found < 0 || box.clientHeight === 0) return;
    view.shouldScroll = false;
    const top = found * rowHeight;
    box.scrollTop = Math.min(top, Math.max(box.scrollTop, top + 1.5 * rowHeight - box.clientHeight));
    onScroll();
  });
  useEffect(() => {
    addEventListener("resize", render);
    return () => removeEventListener("resize", render);
  }, []);

  function onScroll(): void {
    const top = Math.max(0, Math.floor(element.current!.scrollTop / rowHeight));
    if (top === view.top) return;
    view.top = top;
    render();
  }

  function moveTo(index: number): void {
    Object.assign(view, {
      cursorId: rows[Math.max(0, Math.min(index, rows.length - 1))]!.id,
      shouldScroll: true,
    });
    render();
  }

  function activate(index: number): void {
    const row = rows[index]!;
    const { entry, isExpanded } = row;
    moveTo(index);
    if (row.index < 0) tree.rewind(row);
    else if (entry?.isFolder) tree.setExpanded(entry.path, !isExpanded);
    else if (entry) onSelect(entry.path);
  }

  function onKeyDown(event: KeyboardEvent): void {
    const { entry, isExpanded, depth } = rows[cursor]!;
    const page = Math.floor(element.current!.clientHeight / rowHeight) - 1;
    const parent = () => rows.findLastIndex((row, at) => at < cursor && row.depth < depth);
    const actions: Record<string, () => unknown> = {
      ArrowDown: () => moveTo(cursor + 1),
      ArrowUp: () => moveTo(cursor - 1),
      ArrowRight: () => entry?.isFolder && (isExpanded ? moveTo(cursor + 1) : activate(cursor)),
      ArrowLeft: () => (isExpanded ? activate(cursor) : depth > 0 && moveTo(parent())),
      PageDown: () => moveTo(cursor + page),
      PageUp: () => moveTo(cursor - page),
      Home: () => moveTo(0),
      End: () => moveTo(rows.findLastIndex((row) => row.entry !== undefined)),
      Enter: () => activate(cursor),
      " ": () => activate(cursor),
    };
    const action = actions[event.key];
    if (action === undefined || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    action();
  }

  const { entries, error, hasMore, count } = tree.root;
  if (error !== undefined && (entries.length === 0 || isDenied(error))) {
    const forbidden = "Your roles do not allow you to list these keys.";
    return <ErrorState error={error} forbidden={forbidden} onRetry={() => changes.set({})} />;
  }
  if (entries.length === 0 && hasMore) return <LoadingState label="Loading keys…" />;
  if (entries.length === 0) {
    const action = (
      <Link class="button" href={changesUrl({ prefix: root as Bytes, filter: "deletions" })}>
        Look for deleted keys
      </Link>
    );
    return root === "" ? (
      <EmptyState title="No keys yet" icon="key" action={action}>
        Keys appear here as soon as they are written.
      </EmptyState>
    ) : (
      <EmptyState title="No matching keys" icon="search" action={action}>
        No key starts with <KeyText bytes={root as Bytes} />
      </EmptyState>
    );
  }
  return (
    <>
      <div
        ref={element}
        class="tree"
        role="tree"
        aria-label="Keys"
        aria-activedescendant={cursor >= first && cursor < end ? `${domId}-${cursor}` : undefined}
        tabIndex={0}
        onScroll={onScroll}
        onKeyDown={onKeyDown}
      >
        <div
          role="none"
          style={{ height: `${rows.length * rowHeight}px`, paddingTop: `${first * rowHeight}px` }}
        >
          {rows.slice(first, end).map((row, at) => (
            // biome-ignore lint/a11y/useKeyWithClickEvents lint/a11y/useFocusableInteractive: the tree has the focus.
            <div
              key={row.id}
              id={`${domId}-${first + at}`}
              class={`tree-row${first + at === cursor ? " is-cursor" : ""}${changedAtMs.has(row.id) ? " is-changed" : ""}`}
              style={{ height: `${rowHeight}px`, "--depth": Math.min(row.depth, INDENT_LEVELS_MAX) }}
              role="treeitem"
              aria-level={row.depth + 1}
              aria-posinset={row.folder.after === undefined ? row.index + 1 : undefined}
              aria-setsize={
                row.folder.hasMore || row.folder.after !== undefined
                  ? -1
                  : Math.max(1, row.folder.entries.length)
              }
              aria-expanded={row.entry?.isFolder ? row.isExpanded : undefined}
              aria-selected={row.entry?.isFolder === false && row.entry.path === selected}
              onClick={() => activate(first + at)}
            >
              <RowContent row={row} />
            </div>
          ))}
        </div>
      </div>
      <p class="pane-footer">
        {rows.slice(first, end).some(({ folder }) => folder.error && !isDenied(folder.error)) && (
          <Badge tone="warning">Out of date</Badge>
        )}{" "}
        {count === undefined
          ? "Keys that your roles allow you to read"
          : `${count.toLocaleString("en")} ${count === 1 ? "key" : "keys"}`}
      </p>
    </>
  );
}

/** Number of rows on each side of a long name from which it must look different. */
const NEIGHBOURS = 30;

/** Shows a name whole if it fits. Otherwise its longest parts lose their ends. */
function Name({ parts }: { readonly parts: readonly Bytes[] }) {
  if (parts.length === 1) return <KeyText bytes={parts[0]!} />;
  return (
    // Without the label, a screen reader would add spaces between the parts.
    <span class="name-parts" role="img" aria-label={escapeKey(parts.join("").slice(0, TOOLTIP_BYTES_MAX))}>
      {parts.map((part, at) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: a part has no identity besides its position.
        <KeyText key={at} bytes={part} />
      ))}
    </span>
  );
}

function RowContent({ row: { entry, folder, index, isExpanded } }: { readonly row: Row }) {
  if (index < 0) return <span class="tree-note tree-skipped truncate">Show earlier keys</span>;
  if (entry === undefined) {
    const { error, hasMore } = folder;
    const failure = isDenied(error) ? "Permission denied" : error instanceof Error && sentence(error.message);
    return <span class="tree-note truncate">{failure || (hasMore ? "Loading…" : "No keys")}</span>;
  }
  const nameOf = ({ path }: { readonly path: Bytes }) => path.slice(folder.prefix.lastIndexOf(DELIMITER) + 1);
  const name = nameOf(entry);
  const neighbours = folder.entries
    .slice(Math.max(0, index - NEIGHBOURS), index + NEIGHBOURS + 1)
    .map(nameOf);
  return (
    <>
      <span class="tree-toggle">
        {entry.isFolder && <Icon name={isExpanded ? "chevronDown" : "chevronRight"} />}
      </span>
      <Icon name={entry.isFolder ? "folder" : "file"} />
      <span class="truncate" title={escapeKey(name.slice(0, TOOLTIP_BYTES_MAX))}>
        {name === "" ? (
          <i class="muted">(the prefix as a key)</i>
        ) : (
          <Name parts={nameParts(name, neighbours)} />
        )}
      </span>
      {entry.hasLease && (
        <span class="tree-meta" role="img" title="Attached to a lease" aria-label="attached to a lease">
          <Icon name="clock" />
        </span>
      )}
      {entry.count !== undefined && <span class="tree-meta">{entry.count.toLocaleString("en")}</span>}
    </>
  );
}
