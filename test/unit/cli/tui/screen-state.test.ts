import assert from "node:assert/strict";
import * as fc from "fast-check";
import {
  initialScreenState,
  type KeyPress,
  press,
  type ScreenEffect,
  type ScreenState,
  selectedMember,
  settle,
} from "../../../../src/cli/tui/screen-state.ts";
import { healthy, member, modelOf, silent, status } from "./samples.ts";

const model = modelOf(healthy);
const abilities = { canMoveLeader: true, canInjectFaults: false };
const blank: KeyPress = {
  input: "",
  up: false,
  down: false,
  enter: false,
  escape: false,
  backspace: false,
  ctrl: false,
};
const named = { up: "up", down: "down", enter: "enter", escape: "escape", backspace: "backspace" } as const;

/** Returns the key press for a name such as "down" or "ctrl-c", or for a character. */
function key(name: string): KeyPress {
  if (name in named) return { ...blank, [name]: true };
  if (name.startsWith("ctrl-")) return { ...blank, input: name.slice(5), ctrl: true };
  return { ...blank, input: name };
}

/** Returns the state after a sequence of keys, and the effects that they requested. */
function afterKeys(
  keys: readonly string[],
  of = model,
  can = abilities,
  state: ScreenState = initialScreenState,
) {
  const effects: ScreenEffect[] = [];
  for (const name of keys) {
    const outcome = press(state, key(name), of, can);
    state = outcome.state;
    if (outcome.effect !== undefined) effects.push(outcome.effect);
  }
  return { state, effects };
}

describe("Keyboard input in the terminal dashboard", () => {
  it("quits on q, and on Ctrl-C even inside a dialog", () => {
    assert.deepEqual(afterKeys(["q"]).effects, [{ kind: "quit", isInterrupt: false }]);
    assert.deepEqual(afterKeys(["down", "m", "q", "ctrl-c"]).effects, [{ kind: "quit", isInterrupt: true }]);
  });

  it("moves the selection and stops at the ends of the list", () => {
    assert.equal(selectedMember(afterKeys([]).state, model)?.name, "n1");
    assert.equal(selectedMember(afterKeys(["down", "j"]).state, model)?.name, "n3");
    assert.equal(selectedMember(afterKeys(["down", "down", "down", "up"]).state, model)?.name, "n2");
    assert.equal(selectedMember(afterKeys(["up", "k"]).state, model)?.name, "n1");
  });

  it("keeps the same member selected when the member list changes, or selects the first member if that one is removed", () => {
    const { state } = afterKeys(["down", "down"]);
    assert.equal(selectedMember(state, modelOf([member(0), ...healthy]))?.name, "n3");
    assert.equal(selectedMember(state, modelOf([member(1), member(2)]))?.name, "n1");
    assert.equal(selectedMember(state, undefined), undefined);
  });

  it("opens and closes the details and help views", () => {
    assert.equal(afterKeys(["enter"]).state.view, "details");
    assert.equal(afterKeys(["enter", "enter"]).state.view, "main");
    assert.equal(afterKeys(["?"]).state.view, "help");
    assert.equal(afterKeys(["?", "escape"]).state.view, "main");
  });

  it("transfers leadership only after the target's name is typed", () => {
    const { state, effects } = afterKeys(["down", "m", "n", "2", "enter"]);
    assert.deepEqual(effects, [{ kind: "moveLeader", targetId: "a2" }]);
    assert.equal(state.dialog?.phase, "running");
    assert.deepEqual(afterKeys(["q", "enter", "x"], model, abilities, state).effects, []);
    assert.equal(settle(state, "leadership transferred").dialog, undefined);
  });

  it("lets the user correct or cancel a leadership transfer after typing the wrong member name as confirmation", () => {
    const wrong = afterKeys(["down", "m", "n", "3", "enter"]);
    assert.deepEqual(wrong.effects, []);
    assert.equal(wrong.state.dialog?.error, "type n2 to confirm");
    const corrected = afterKeys(["backspace", "2", "enter"], model, abilities, wrong.state);
    assert.equal(corrected.effects.length, 1);
    assert.equal(afterKeys(["escape"], model, abilities, wrong.state).state.dialog, undefined);
  });

  it("rejects a leadership transfer to the current leader, a learner or an unresponsive member", () => {
    const learner = member(3, { isLearner: true, status: status({ isLearner: true }) });
    const mixed = modelOf([member(1), silent(2), learner]);
    const notices = [["m"], ["down", "m"], ["down", "down", "m"]].map((keys) => afterKeys(keys, mixed).state);
    for (const state of notices) assert.equal(state.dialog, undefined);
    assert.deepEqual(
      notices.map(({ notice }) => notice),
      [
        "n1 is already the leader; select another member",
        "n2 is not responding and cannot become the leader",
        "n3 is a learner and cannot become the leader",
      ],
    );
  });

  it("kills and pauses members only in a playground cluster", () => {
    const playground = { canMoveLeader: true, canInjectFaults: true };
    assert.deepEqual(afterKeys(["down", "x", "p"], model, playground).effects, [
      { kind: "injectFault", action: "killOrStart", member: "n2" },
      { kind: "injectFault", action: "pauseOrContinue", member: "n2" },
    ]);
    assert.deepEqual(afterKeys(["x", "p"]).effects, []);
    assert.equal(
      afterKeys(["down", "m"], model, { canMoveLeader: false, canInjectFaults: false }).state.dialog,
      undefined,
    );
  });

  it("never transfers leadership without confirmation, for random key presses and cluster states", async () => {
    const names = [
      "up",
      "down",
      "enter",
      "escape",
      "backspace",
      "m",
      "x",
      "?",
      "q",
      "n",
      "1",
      "ctrl-l",
      "\u0000",
      "é",
    ];
    const models = [undefined, model, modelOf([]), modelOf([silent(1)])];
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.constantFrom(...names), fc.constantFrom(...models))), (steps) => {
        let state = initialScreenState;
        for (const [name, seen] of steps) {
          const { effect, state: next } = press(state, key(name), seen, abilities);
          state = next;
          if (effect?.kind === "moveLeader") assert.equal(state.dialog?.typed, state.dialog?.targetName);
        }
      }),
    );
  });
});

describe("A dialog that does not fit the terminal", () => {
  it("ignores Enter and typed text, and closes on Esc", () => {
    const dialog = {
      targetId: "a2",
      targetName: "n2",
      typed: "n2",
      phase: "typing",
      error: undefined,
    } as const;
    const state = { ...initialScreenState, dialog };
    const hit = (key: Partial<KeyPress>) => press(state, { ...blank, ...key }, model, abilities, false);
    assert.deepEqual(hit({ enter: true }), { state, effect: undefined });
    assert.deepEqual(hit({ input: "x" }), { state, effect: undefined });
    assert.equal(hit({ escape: true }).state.dialog, undefined);
  });
});
