/** The last lines of the terminal dashboard: keyboard shortcuts, messages and prompts. */

import { type ClusterModel, formatAge } from "../../../monitor/index.ts";
import type { MoveDialog } from "../screen-state.ts";
import type { ScreenView, Size } from "../screen-store.ts";
import {
  fitLine,
  lineWidth,
  type Segment,
  type StyledLine,
  tailOf,
  toned,
  wrapLine,
} from "../styled-line.ts";

export interface Footer {
  readonly lines: readonly StyledLine[];
  /**
   * False if the dashboard is asking the user a question that does not fit in the terminal. Typed text is then
   * ignored, so that the user cannot confirm something unseen.
   */
  readonly isVisible: boolean;
}

/** Renders the cluster screen's footer: the open dialog, or else a message, or else the keyboard shortcuts. */
export function clusterFooter(view: ScreenView): Footer {
  const { state, model, size, abilities } = view;
  const { dialog } = state;
  if (dialog !== undefined) {
    const lines = [
      ...messageLines({ text: dialogQuestion(dialog, model) }, size.columns),
      ...(dialog.error === undefined ? [] : messageLines(toned(dialog.error, "warning"), size.columns)),
      ...(dialog.phase === "typing" ? [inputLine(dialog.typed, size.columns)] : []),
    ];
    return visiblePrompt(lines, { columns: size.columns, rows: size.rows - 1 });
  }
  const shortcuts = [
    "↑↓ select",
    "⏎ details",
    ...(abilities.canMoveLeader ? ["m move leader"] : []),
    ...(abilities.canInjectFaults ? ["x kill/start", "p pause"] : []),
    ...(abilities.canBrowse ? ["Tab keys"] : []),
    "? help",
    "q quit",
  ];
  const shown = message(view);
  const lines =
    shown === undefined ? [shortcutLine(shortcuts, size.columns)] : messageLines(shown, size.columns);
  return { lines, isVisible: true };
}

/** Returns the message that says why no member responds, what the user's last action did, or which endpoints are wrong. */
function message({ model, state, now, nextSampleAtMs }: ScreenView): Segment | undefined {
  if (model?.failure !== undefined) {
    const left = nextSampleAtMs === undefined ? 0 : nextSampleAtMs - now.atMs;
    const next = left < 500 ? "retrying now" : `retrying in ${formatAge(left)}`;
    return { text: `${model.failure}; ${next}; q quits`, tone: "bad" };
  }
  if (state.notice !== undefined) return { text: state.notice, tone: "accent" };
  return model?.endpointErrors.length ? { text: model.endpointErrors.join("; "), tone: "bad" } : undefined;
}

/** Renders shortcuts such as "q quit". If they do not all fit, the first ones are left out. */
export function shortcutLine(shortcuts: readonly string[], width: number): StyledLine {
  const line = shortcuts.flatMap((shortcut, at) => {
    const [key, ...words] = shortcut.split(" ");
    return [toned(`${at === 0 ? " " : "  "}${key} `, "accent"), toned(words.join(" "), "dim")];
  });
  const isTooWide = lineWidth(line) > width && shortcuts.length > 1;
  return isTooWide ? shortcutLine(shortcuts.slice(1), width) : fitLine(line, width);
}

export function messageLines(text: Segment, width: number): StyledLine[] {
  return wrapLine([{ text: " " }, text], width, 1).map((line) => fitLine(line, width));
}

/** Renders the text that the user has typed, followed by a cursor. */
export function inputLine(typed: string, width: number): StyledLine {
  return fitLine([toned(" > ", "accent"), { text: `${tailOf(typed, width - 4)}█` }], width);
}

/** Returns the lines of a prompt if they fit an area, and otherwise a request to enlarge the terminal. */
export function visiblePrompt(lines: readonly StyledLine[], { columns, rows }: Size): Footer {
  if (lines.length <= rows) return { lines, isVisible: true };
  return {
    lines: messageLines(toned("Enlarge the terminal, or press Esc.", "warning"), columns),
    isVisible: false,
  };
}

/** Returns the question that confirms a leadership transfer, or the progress message once it is confirmed. */
function dialogQuestion({ phase, targetName }: MoveDialog, model: ClusterModel | undefined): string {
  const leader = model?.members.find(({ id }) => id === model.leaderId);
  const move = `leadership${leader === undefined ? "" : ` from ${leader.name}`} to ${targetName}`;
  return phase === "running"
    ? `moving ${move} ...`
    : `Move ${move}? Type ${targetName} and press Enter; Esc cancels.`;
}
