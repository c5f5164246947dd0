/** Draws the key browser below the dashboard's header: the key list, the value pane and the footer. */

import type { MetaStoreError } from "../../../client/index.ts";
import { failureText, formatCount } from "../../../monitor/index.ts";
import { windowOf } from "../layout.ts";
import { inputLine, messageLines, shortcutLine, visiblePrompt } from "../panels/footer.ts";
import { type Definition, definitionLines } from "../panels/help.ts";
import { dividerColumns, framed, rule, sideBySide } from "../panels/rule.ts";
import type { Size } from "../screen-store.ts";
import { fitLine, plain, type StyledLine, tailOf, toned, toWidth, wrapLine } from "../styled-line.ts";
import { keyText } from "./document.ts";
import { type BrowserState, type Row, selectedRow } from "./state.ts";
import type { ValuePane, ValuePaneCache } from "./value-pane.ts";

/** Minimum terminal width for two panes. A narrower terminal shows one pane at a time. */
const twoPanesColumnsMin = 60;
/** How long the key browser marks a key as recently changed, in milliseconds. */
const changedMs = 3_000;
/** Maximum number of bytes of a key that the key browser displays. Only the end of a longer key is shown. */
const keyBytesMax = 1_024;

export interface Frame {
  readonly lines: readonly StyledLine[];
  /** Height of the key browser's key list in terminal rows, excluding its borders. */
  readonly listRows: number;
  /** Number of lines of a value that fit in the key browser's value pane. */
  readonly bodyRows: number;
  readonly pane: ValuePane;
  /** False if the key browser is asking the user for input, but the question does not fit in the terminal. */
  readonly isPromptVisible: boolean;
}

/** Draws the key browser into a screen area of the given size. */
export function browserFrame(state: BrowserState, size: Size, panes: ValuePaneCache, nowMs: number): Frame {
  const { columns } = size;
  const prompt = visiblePrompt(promptLines(state, columns), size);
  const footer = state.prompt === undefined ? footerLines(state, columns) : prompt.lines;
  const listRows = Math.max(1, size.rows - 2 - footer.length);
  const isSplit = columns >= twoPanesColumnsMin && selectedRow(state) !== undefined;
  const listWidth = isSplit ? Math.floor(columns * 0.38) : columns - 2;
  const valueWidth = isSplit ? columns - 3 - listWidth : columns - 2;
  const pane = panes.get(state, Math.max(1, valueWidth - 2));
  const value = valuePanel(state, pane, valueWidth, listRows);
  const list = listPanel(state, listWidth, listRows, nowMs);
  const isOnValue =
    state.focus === "value" || state.history !== undefined || state.prompt?.kind === "confirm";
  const panels = isSplit ? [list, value] : [isOnValue ? value : list];
  const dividers = dividerColumns(panels.map(({ width }) => width));
  const labels = (name: "title" | "status") =>
    panels.map((panel, at) => ({ at: dividers[at - 1] ?? 0, text: panel[name] })).filter(({ text }) => text);
  const inside = sideBySide(panels, listRows);
  const isStale = isOutage(state.treeError ?? state.contentError) && state.tree.rows.length > 0;
  const body =
    state.focus === "help"
      ? framed("Help", helpLines(state.canWrite, columns - 4), { columns, rows: listRows + 2 })
      : [
          rule({ width: columns, ends: ["┌", "┐"], above: [], below: dividers, titles: labels("title") }),
          ...(isStale ? inside.map((line) => line.map(({ text }) => toned(text, "dim"))) : inside),
          rule({ width: columns, ends: ["└", "┘"], above: dividers, below: [], titles: labels("status") }),
        ];
  const lines = [...body.slice(0, Math.max(0, size.rows - footer.length)), ...footer]
    .slice(0, size.rows)
    .map((line) => fitLine(line, columns));
  return { lines, listRows, bodyRows: value.bodyRows, pane, isPromptVisible: prompt.isVisible };
}

function isOutage(error: MetaStoreError | undefined): boolean {
  return error?.code === "UNAVAILABLE" || error?.code === "DEADLINE_EXCEEDED";
}

function listPanel(state: BrowserState, width: number, height: number, nowMs: number) {
  const { search, tree, canWrite } = state;
  const { rows, cursor, hasMore } = search ?? tree;
  const { from, to } = windowOf(rows.length, height, cursor);
  const lines =
    rows.length === 0
      ? emptyLines(state).flatMap((line) => wrapLine(line, width - 2))
      : rows.slice(from, to).map((row, at) => rowLine(state, row, from + at === cursor, width - 2, nowMs));
  const position = `${formatCount(cursor + 1)} of ${formatCount(rows.length)}${hasMore ? "+" : ""}`;
  const title = search === undefined ? `Keys, ${canWrite ? "writable" : "read-only"}` : "Search results";
  return { width, lines, title, status: rows.length > 0 && (search || tree.hasStart) ? position : "" };
}

function emptyLines({ search, tree, treeError, root }: BrowserState): StyledLine[] {
  const say = (first: StyledLine, second: string) => [first, [], [toned(second, "dim")]];
  if (search !== undefined) {
    return search.hasMore
      ? [plain("No matches yet.")]
      : say(plain("No key matches."), "Press Esc to go back.");
  }
  if (treeError?.code === "PERMISSION_DENIED") {
    const scope = root === "" ? "all keys" : keyText(root);
    const hint = "Open a prefix that your roles can read, with: metastore browse PREFIX";
    return say([toned(`You do not have permission to list ${scope}.`, "bad")], hint);
  }
  if (treeError !== undefined) {
    return say([toned("Cannot read the keys.", "bad")], "The keys will appear once they can be read.");
  }
  if (tree.revision === 0) return [[toned("Loading.", "dim")]];
  const empty = root === "" ? "The store has no keys." : `No key starts with ${keyText(root)}.`;
  return say(plain(empty), "New keys will appear here. To write one, run: metastore put KEY VALUE");
}

function rowLine(
  state: BrowserState,
  row: Row,
  isSelected: boolean,
  width: number,
  nowMs: number,
): StyledLine {
  const isChanged = row.changedAtMs !== undefined && nowMs - row.changedAtMs < changedMs;
  const mark = row.isDeleted ? toned(" ✖", "bad") : toned(isChanged ? " ●" : "", "warning");
  const arrow = row.type === "key" ? "  " : state.tree.expanded.has(row.path) ? "- " : "+ ";
  const lead = `${isSelected ? "▸" : " "}${" ".repeat(Math.min(2 * row.depth, Math.max(0, width >> 1)))}${arrow}`;
  const name = keyText(row.path.slice(row.parentLength).slice(-keyBytesMax)) || "(this prefix)";
  const nameWidth = width - lead.length - mark.text.length;
  // Neighbouring keys often differ only at the end, so the end of a long name is kept.
  const text = toWidth(tailOf(name, nameWidth), nameWidth);
  if (isSelected) return [toned(lead + text, state.focus === "list" ? "selected" : "title"), mark];
  return [toned(lead, "dim"), toned(text, row.type === "prefix" ? "accent" : undefined), mark];
}

function valuePanel(state: BrowserState, pane: ValuePane, width: number, height: number) {
  const path = selectedRow(state)?.path ?? "";
  const inside = Math.max(1, width - 2);
  const key = tailOf(keyText(path.slice(-keyBytesMax)), (inside - 1) * Math.max(1, height >> 2));
  const heading = [
    ...wrapLine([toned(key, "title")], inside),
    ...(pane.summary === "" ? [] : wrapLine([toned(pane.summary, "dim")], inside)),
    // A long note must leave room for the value.
    ...(pane.author ? wrapLine([toned(pane.author, "dim")], inside).slice(0, 1 + (height >> 4)) : []),
    [],
  ];
  const { rowCount } = pane.body;
  const bodyRows = Math.max(1, height - heading.length);
  const from = Math.max(0, Math.min(state.scroll, rowCount - bodyRows));
  const to = Math.min(rowCount, from + bodyRows);
  const lines = [...heading, ...Array.from({ length: to - from }, (_, at) => pane.body.row(from + at))];
  const formats = pane.formats.map((format) => (format === pane.format ? `[${format}]` : format));
  const title = `${state.focus === "value" ? "▸ " : ""}${[pane.title, ...formats].join(" ")}`;
  const [first, last, all] = [from + 1, to, rowCount].map(formatCount);
  return {
    width,
    lines,
    bodyRows,
    title,
    status: rowCount > bodyRows ? `rows ${first}-${last} of ${all}` : "",
  };
}

function promptLines({ prompt }: BrowserState, columns: number): StyledLine[] {
  if (prompt === undefined) return [];
  const ask = (...texts: string[]) => [
    ...texts.flatMap((text) => messageLines({ text }, columns)),
    inputLine(prompt.typed, columns),
  ];
  if (prompt.kind === "search")
    return ask("Search for keys that contain this text. Enter starts; Esc cancels.");
  if (prompt.kind === "edit") return ask("Edit the value. Enter shows the change; Esc cancels.");
  const { key, value } = prompt.write;
  const name = tailOf(keyText(key.slice(-keyBytesMax)), 200);
  const action = value === undefined ? `Delete ${name}` : `Write this change to ${name}`;
  return ask(`${action}?`, "Type yes and press Enter; Esc cancels.");
}

function footerLines(state: BrowserState, columns: number): StyledLine[] {
  const { notice, search, history } = state;
  const error = state.treeError ?? state.contentError;
  const messages = notice === undefined ? [] : [notice];
  if (isOutage(error)) {
    const stale = state.tree.rows.length > 0 ? " The data may be out of date." : "";
    messages.push(toned(`Disconnected: ${failureText(error!)}.${stale} Retrying.`, "bad"));
  } else if (error !== undefined)
    messages.push(toned(`Cannot read: ${failureText(error)}. Retrying.`, "bad"));
  if (history?.isLoading && history.version !== undefined)
    messages.push(toned("Reading the history.", "dim"));
  if (search !== undefined) {
    const verb = search.isRunning ? "Searching" : search.hasMore ? "Stopped searching" : "Searched";
    const count = `${formatCount(search.rows.length)} of ${formatCount(search.scannedKeys)} keys`;
    messages.push(toned(`${verb} for "${search.text}": ${count} match.`, "accent"));
  }
  const shortcuts = shortcutLine(shortcutsOf(state), columns);
  return [...messages.flatMap((message) => messageLines(message, columns)), shortcuts];
}

function shortcutsOf({ focus, history, search, tree, canWrite }: BrowserState): string[] {
  const last = ["? help", "q quit"];
  const leave = search === undefined ? "Tab cluster" : "Esc back";
  if (focus !== "help" && (search ?? tree).rows.length === 0) return [leave, ...last];
  if (focus === "help") return ["Esc back", "q quit"];
  if (history !== undefined) {
    return [
      "↑↓ scroll",
      "[ older",
      "] newer",
      "v format",
      ...(canWrite ? ["r restore"] : []),
      "Esc back",
      ...last,
    ];
  }
  const actions = ["v format", "[ history", ...(canWrite ? ["e edit", "d delete"] : [])];
  if (focus === "value") return ["↑↓ scroll", ...actions, "Esc back", ...last];
  return ["↑↓ move", "⏎ open", "/ search", ...actions, leave, ...last];
}

function helpLines(canWrite: boolean, width: number): StyledLine[] {
  const writes: Definition[] = [
    ["e, d", "edit a one-line value, or delete the key (asks to confirm)"],
    ["r", "restore the value that the history shows (asks to confirm)"],
  ];
  const definitions: Definition[] = [
    ["↑ ↓, k j", "move through the keys, or scroll the value"],
    ["PgUp PgDn", "move by one screen"],
    ["g G", "go to the start, or to the end of the loaded part"],
    ["Enter, → l", "expand a prefix, or move into the value"],
    ["← h", "collapse a prefix, go to the parent, or leave the value"],
    ["/", "search for keys that contain a text, ignoring case"],
    ["v", "show the value as text, JSON or hex"],
    ["[ ]", "step to an older or newer change of the key"],
    ...(canWrite ? writes : [["e, d, r", "edit, delete, restore (only with browse --write)"] as const]),
    ["Esc", "close the help, history, value view or search"],
    ["Tab", "switch between the keys and the cluster"],
    ["q, Ctrl-C", "quit"],
    ["", ""],
    ["●", "the key was written in the last 3 seconds"],
    ["✖", "the selected key or prefix no longer exists"],
  ];
  return definitionLines(definitions, width);
}
