/** The pure function that updates the key browser for a key press. */

import type { KeyPress } from "../screen-state.ts";
import { toned } from "../styled-line.ts";
import { isBinary } from "./document.ts";
import type { Frame } from "./frame.ts";
import { type BrowserState, isSameRow, type Prompt, selectedRow, type Write } from "./state.ts";
import { selectFirst, selectParent, setExpanded } from "./tree.ts";

/** Maximum length of the text in a prompt, and therefore of a value that can be edited. */
const typedLengthMax = 4_096;

export type BrowserEffect =
  | { readonly kind: "quit" | "showCluster" | "older" | "newer" }
  | { readonly kind: "search"; readonly text: string }
  | { readonly kind: "write"; readonly write: Write };

/**
 * The result of a key press in the key browser: the state fields that change, and an optional action, such as
 * a search, for the caller to perform.
 */
export type BrowserOutcome = Partial<BrowserState> & { readonly effect?: BrowserEffect };

/**
 * Returns how a key press changes the key browser's state, and any action that the caller must perform.
 * `frame` is what is currently on the screen.
 */
export function pressInBrowser(state: BrowserState, key: KeyPress, frame: Frame): BrowserOutcome {
  const name = key.name ?? key.input;
  if (state.isWriting) return {};
  if (state.prompt !== undefined) {
    if (key.escape) return { prompt: undefined, scroll: 0 };
    if (!frame.isPromptVisible) return {};
    const step = key.input === "" ? stepOf(key, frame.bodyRows) : undefined;
    return step === undefined ? pressInPrompt(state.prompt, key) : scroll(state, step, frame);
  }
  if (name === "q") return { effect: { kind: "quit" } };
  if (name === "tab") return { effect: { kind: "showCluster" } };
  if (state.focus === "help") return key.escape || name === "?" ? { focus: "list" } : {};
  return { notice: undefined, ...pressInPanes(state, key, frame) };
}

function pressInPanes(state: BrowserState, key: KeyPress, frame: Frame): BrowserOutcome {
  const isOnValue = state.focus === "value" || state.history !== undefined;
  const step = stepOf(key, isOnValue ? frame.bodyRows : frame.listRows);
  if (step !== undefined) return isOnValue ? scroll(state, step, frame) : move(state, step);
  if (key.escape) return back(state);
  if (key.enter) return isOnValue ? {} : open(state, true);
  switch (key.name ?? key.input) {
    case "?":
      return { focus: "help" };
    case "/":
      return { prompt: { kind: "search", typed: "" } };
    case "right":
    case "l":
      return isOnValue ? {} : open(state, false);
    case "left":
    case "h":
      return isOnValue ? back(state) : close(state);
    case "v": {
      const { formats, format } = frame.pane;
      return { format: formats[(formats.indexOf(format!) + 1) % formats.length], scroll: 0 };
    }
    case "[":
      return selectedRow(state)?.type === "key" ? { effect: { kind: "older" } } : warn("Select a key first.");
    case "]":
      return { effect: { kind: "newer" } };
    case "e":
    case "d":
    case "r":
      return startWrite(state, key.input);
    default:
      return {};
  }
}

/**
 * Returns the number of rows by which a navigation key, such as Page Down, moves the cursor or scrolls.
 * Returns undefined for other key presses.
 */
function stepOf(key: KeyPress, pageRows: number): number | undefined {
  const name = key.name ?? key.input;
  if (key.up || name === "k") return -1;
  if (key.down || name === "j") return 1;
  if (name === "pageUp") return -pageRows;
  if (name === "pageDown") return pageRows;
  if (name === "home" || name === "g") return -Infinity;
  return name === "end" || name === "G" ? Infinity : undefined;
}

function clamp(value: number, highest: number): number {
  return Math.max(0, Math.min(highest, value));
}

function scroll(state: BrowserState, step: number, { pane, bodyRows }: Frame): BrowserOutcome {
  const highest = pane.body.rowCount - bodyRows;
  return { scroll: clamp(clamp(state.scroll, highest) + step, highest) };
}

function move({ search, tree }: BrowserState, step: number): BrowserOutcome {
  const list = search ?? tree;
  const cursor = clamp(list.cursor + step, list.rows.length - 1);
  if (search !== undefined) return { search: { ...search, cursor } };
  if (step === -Infinity) return { tree: selectFirst(tree) };
  if (cursor === 0 && step < 0 && !tree.hasStart) return warn("Press g to reload from the first key.");
  return { tree: { ...tree, cursor } };
}

function open(state: BrowserState, toggles: boolean): BrowserOutcome {
  const row = selectedRow(state);
  if (row?.type !== "prefix") return row === undefined ? {} : { focus: "value" };
  if (!state.tree.expanded.has(row.path)) return { tree: setExpanded(state.tree, true) };
  return toggles ? close(state) : move(state, 1);
}

function close(state: BrowserState): BrowserOutcome {
  const row = selectedRow(state);
  if (state.search !== undefined || row === undefined) return {};
  const isExpanded = row.type === "prefix" && state.tree.expanded.has(row.path);
  return { tree: isExpanded ? setExpanded(state.tree, false) : selectParent(state.tree) };
}

function back({ history, focus }: BrowserState): BrowserOutcome {
  if (history !== undefined) return { history: undefined, format: undefined, scroll: 0 };
  return focus === "value" ? { focus: "list" } : { search: undefined };
}

function warn(text: string): BrowserOutcome {
  return { notice: toned(text, "warning") };
}

function confirm(write: Write): BrowserOutcome {
  return { prompt: { kind: "confirm", typed: "", write }, scroll: 0 };
}

/**
 * Opens the key browser's prompt to edit (e), delete (d) or restore (r) the selected key. The write will
 * apply only if the key has not changed since the browser last read it.
 */
function startWrite(state: BrowserState, letter: string): BrowserOutcome {
  const { content, history } = state;
  if (!state.canWrite) return warn("The browser is read-only. To change keys, run: metastore browse --write");
  if (content?.type !== "key" || !isSameRow(content, selectedRow(state))) return warn("Select a key first.");
  const { path: key, kv: current } = content;
  if (letter === "r") {
    const change = history?.version?.change;
    if (change?.type !== "put") return warn("Press [ until the history shows the value to restore.");
    return confirm({ key, current, value: change.kv.value });
  }
  if (history !== undefined) return warn("Press Esc to leave the history first.");
  if (current === undefined) return warn("The key does not exist.");
  if (letter === "d") return confirm({ key, current, value: undefined });
  const { value } = current;
  if (value.length > typedLengthMax || isBinary(value) || /[\p{Cc}\p{Cf}]/u.test(current.string())) {
    return warn("Only a short line of text can be edited here. Use metastore edit or metastore put.");
  }
  return { prompt: { kind: "edit", typed: current.string(), current } };
}

function pressInPrompt(prompt: Prompt, key: KeyPress): BrowserOutcome {
  const { typed } = prompt;
  if (key.backspace) return { prompt: { ...prompt, typed: [...typed].slice(0, -1).join("") } };
  if (!key.enter) {
    const longer = typed + key.input.replace(/[\p{Cc}\p{Cf}]/gu, "");
    return longer.length > typedLengthMax ? {} : { prompt: { ...prompt, typed: longer } };
  }
  if (prompt.kind === "edit") {
    return confirm({ key: prompt.current.message.key, current: prompt.current, value: Buffer.from(typed) });
  }
  if (prompt.kind === "search") {
    return { prompt: undefined, ...(typed === "" ? {} : { effect: { kind: "search", text: typed } }) };
  }
  if (typed !== "yes") return { prompt: { ...prompt, typed: "" } };
  return { prompt: undefined, effect: { kind: "write", write: prompt.write } };
}
