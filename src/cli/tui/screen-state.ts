/** The dashboard's interaction state, and the pure function that updates it for a key press. */

import type { ClusterModel, MemberModel } from "../../monitor/index.ts";

/** A key press in the dashboard: the typed text, and flags for special keys. */
export interface KeyPress {
  readonly input: string;
  readonly up: boolean;
  readonly down: boolean;
  readonly enter: boolean;
  readonly escape: boolean;
  readonly backspace: boolean;
  readonly ctrl: boolean;
  /** The name of the pressed key if it is a navigation key that has no boolean field of its own. */
  readonly name?: "left" | "right" | "pageUp" | "pageDown" | "home" | "end" | "tab" | undefined;
}

/**
 * The confirmation dialog for a leadership transfer. The user confirms by typing the target member's name.
 */
export interface MoveDialog {
  readonly targetId: string;
  readonly targetName: string;
  readonly typed: string;
  readonly phase: "typing" | "running";
  readonly error: string | undefined;
}

export interface ScreenState {
  readonly view: "main" | "help" | "details";
  readonly selectedId: string | undefined;
  readonly dialog: MoveDialog | undefined;
  /** The outcome of the last action, shown in the footer. */
  readonly notice: string | undefined;
}

export const initialScreenState: ScreenState = {
  view: "main",
  selectedId: undefined,
  dialog: undefined,
  notice: undefined,
};

/** An action that the dashboard must perform after a key press, such as quitting or moving the leader. */
export type ScreenEffect =
  | { readonly kind: "quit"; readonly isInterrupt: boolean }
  | { readonly kind: "suspend" }
  | { readonly kind: "repaint" }
  | { readonly kind: "browse" }
  | { readonly kind: "moveLeader"; readonly targetId: string }
  | { readonly kind: "injectFault"; readonly action: FaultAction; readonly member: string };

/**
 * A dashboard action that simulates or ends a member failure in the local test cluster started by `metastore
 * playground`.
 */
export type FaultAction = "killOrStart" | "pauseOrContinue";

export interface KeyOutcome {
  readonly state: ScreenState;
  readonly effect: ScreenEffect | undefined;
}

/** Which optional actions the dashboard offers: moving the leader, killing or pausing members, and browsing keys. */
export interface ScreenAbilities {
  readonly canMoveLeader: boolean;
  readonly canInjectFaults: boolean;
  readonly canBrowse?: boolean;
}

/**
 * Returns the member that is selected in the dashboard. Falls back to the first member if none is selected or
 * the selected member was removed.
 */
export function selectedMember(state: ScreenState, model: ClusterModel | undefined): MemberModel | undefined {
  const members = model?.members ?? [];
  return members.find(({ id }) => id === state.selectedId) ?? members[0];
}

/**
 * Computes the dashboard's next state for a key press. Any action that the key triggers, such as quitting, is
 * returned for the caller to perform. A dialog that does not fit the terminal can be cancelled but not
 * confirmed.
 */
export function press(
  state: ScreenState,
  key: KeyPress,
  model: ClusterModel | undefined,
  abilities: ScreenAbilities,
  isDialogVisible = true,
): KeyOutcome {
  if (key.ctrl && key.input === "c") return withEffect(state, { kind: "quit", isInterrupt: true });
  if (key.ctrl && key.input === "z") return withEffect(state, { kind: "suspend" });
  if (key.ctrl && key.input === "l") return withEffect(state, { kind: "repaint" });
  if (key.ctrl) return withoutEffect(state);
  if (!isDialogVisible && !key.escape) return withoutEffect(state);
  if (state.dialog !== undefined) return pressInDialog(state, state.dialog, key);
  if (key.input === "q") return withEffect(state, { kind: "quit", isInterrupt: false });
  const cleared = { ...state, notice: undefined };
  if (key.name === "tab" && abilities.canBrowse) return withEffect(cleared, { kind: "browse" });
  if (key.up || key.input === "k") return withoutEffect(select(cleared, model, -1));
  if (key.down || key.input === "j") return withoutEffect(select(cleared, model, 1));
  if (key.input === "?") return withoutEffect({ ...cleared, view: state.view === "help" ? "main" : "help" });
  if (key.enter) return withoutEffect({ ...cleared, view: state.view === "details" ? "main" : "details" });
  if (key.escape) return withoutEffect({ ...cleared, view: "main" });
  const member = selectedMember(state, model);
  if (member === undefined) return withoutEffect(cleared);
  if (key.input === "m" && abilities.canMoveLeader) return withoutEffect(openMoveDialog(cleared, member));
  if (abilities.canInjectFaults && (key.input === "x" || key.input === "p")) {
    const action = key.input === "x" ? "killOrStart" : "pauseOrContinue";
    return withEffect(cleared, { kind: "injectFault", action, member: member.name });
  }
  return withoutEffect(cleared);
}

/**
 * Returns the dashboard's state after an action, such as a leadership transfer, has finished. The dialog is
 * closed and `notice` shows the outcome.
 */
export function settle(state: ScreenState, notice: string): ScreenState {
  return { ...state, dialog: undefined, notice };
}

function withoutEffect(state: ScreenState): KeyOutcome {
  return { state, effect: undefined };
}

function withEffect(state: ScreenState, effect: ScreenEffect): KeyOutcome {
  return { state, effect };
}

function select(state: ScreenState, model: ClusterModel | undefined, step: number): ScreenState {
  const members = model?.members ?? [];
  const chosen = selectedMember(state, model);
  if (chosen === undefined) return state;
  const next = Math.min(members.length - 1, Math.max(0, members.indexOf(chosen) + step));
  return { ...state, selectedId: members[next]!.id };
}

function openMoveDialog(state: ScreenState, member: MemberModel): ScreenState {
  const reason = validateMoveTarget(member);
  if (reason !== undefined) return { ...state, notice: reason };
  const dialog: MoveDialog = {
    targetId: member.id,
    targetName: member.name,
    typed: "",
    phase: "typing",
    error: undefined,
  };
  return { ...state, view: "main", dialog };
}

function validateMoveTarget(member: MemberModel): string | undefined {
  if (member.role === "leader") return `${member.name} is already the leader; select another member`;
  if (member.isLearner) return `${member.name} is a learner and cannot become the leader`;
  if (!member.isCurrent) return `${member.name} is not responding and cannot become the leader`;
  return undefined;
}

function pressInDialog(state: ScreenState, dialog: MoveDialog, key: KeyPress): KeyOutcome {
  if (key.escape) return withoutEffect({ ...state, dialog: undefined });
  if (dialog.phase === "running") return withoutEffect(state);
  const edit = (change: Partial<MoveDialog>): KeyOutcome =>
    withoutEffect({ ...state, dialog: { ...dialog, error: undefined, ...change } });
  if (key.enter) {
    if (dialog.typed !== dialog.targetName) return edit({ error: `type ${dialog.targetName} to confirm` });
    const running: MoveDialog = { ...dialog, phase: "running", error: undefined };
    return withEffect({ ...state, dialog: running }, { kind: "moveLeader", targetId: dialog.targetId });
  }
  if (key.backspace) return edit({ typed: [...dialog.typed].slice(0, -1).join("") });
  if (key.input === "" || key.up || key.down) return withoutEffect(state);
  return edit({ typed: (dialog.typed + key.input).slice(0, 200) });
}
