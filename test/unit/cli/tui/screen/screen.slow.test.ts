import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as fc from "fast-check";
import { render } from "ink-testing-library";
import { createElement } from "react";
import { Screen } from "../../../../../src/cli/tui/screen/screen.tsx";
import { initialScreenState, type ScreenState } from "../../../../../src/cli/tui/screen-state.ts";
import type { ScreenView } from "../../../../../src/cli/tui/screen-store.ts";
import { textWidth } from "../../../../../src/cli/tui/styled-line.ts";
import type { ClusterModel } from "../../../../../src/monitor/model/cluster-model.ts";
import {
  healthy,
  histogram,
  member,
  metrics,
  modelOf,
  sample,
  silent,
  startWallMs,
  status,
} from "../samples.ts";

const folder = fileURLToPath(new URL("frames/", import.meta.url));
// biome-ignore lint/suspicious/noControlCharactersInRegex: colours are control sequences
const styleCodes = /\u001b\[[\d;]*m/g;

/** Renders the dashboard at the given size and returns it as plain text. */
function frame(
  model: ClusterModel | undefined,
  columns: number,
  rows: number,
  change: Partial<ScreenView> = {},
): string {
  const atMs = model?.atMs ?? 10_000;
  const view: ScreenView = {
    model,
    state: initialScreenState,
    size: { columns, rows },
    now: { atMs, wallMs: startWallMs + atMs - 10_000 },
    nextSampleAtMs: atMs + 3_000,
    abilities: { canMoveLeader: true, canInjectFaults: false },
    ...change,
  };
  const screen = createElement(Screen, { view });
  const instance = render(screen);
  // ink-testing-library's terminal always has 100 columns, so override the width.
  Object.defineProperty(instance.stdout, "columns", { value: columns });
  instance.rerender(createElement(Screen, { view: { ...view } }));
  const drawn = (instance.lastFrame() ?? "").replaceAll(styleCodes, "");
  instance.unmount();
  return drawn;
}

const words = (drawn: string): string => drawn.replace(/\s+/g, " ");

/** Compares a frame with the recorded one. Set METASTORE_WRITE_FRAMES=1 to record it again. */
function matches(name: string, drawn: string): void {
  const path = join(folder, `${name}.txt`);
  const text = drawn
    .split("\n")
    .map((line) => line.trimEnd())
    .join("\n");
  if (process.env["METASTORE_WRITE_FRAMES"] === "1") {
    mkdirSync(folder, { recursive: true });
    writeFileSync(path, `${text}\n`);
  }
  assert.ok(existsSync(path), `${path} is missing: record it with METASTORE_WRITE_FRAMES=1 and review it`);
  assert.equal(`${text}\n`, readFileSync(path, "utf8"));
}

/** Returns the model after 40 seconds under load, in which n3 has a slow disk and n4 is a new learner. */
function busy(): ClusterModel {
  const steps = Array.from({ length: 40 }, (_, second) => {
    const wave = Math.round(Math.sin(second / 5) * 400);
    const index = 2_901_337 + second * 1_500;
    const latest = { index, applied: index, revision: 1_284_551 + second * 1_200 };
    const counters = metrics({
      puts: 1_000 + second * 1_204 + wave * 3,
      ranges: 5_000 + second * 2_803 - wave,
      txns: 100 + second * 310,
      fsync: histogram(10 * second, 20 * second, 0, 0),
      peerRoundTrip: histogram(50 * second, second, 0, 0),
    });
    return [
      member(1, { status: status(latest), metrics: counters }),
      member(2, { status: status({ ...latest, applied: index - 1 }), metrics: counters, responseMs: 1.9 }),
      member(3, {
        status: status({ ...latest, applied: index - 239 }),
        metrics: { ...counters, fsync: histogram(second, second, 10 * second, 3 * second) },
        responseMs: 48,
      }),
      member(4, {
        isLearner: true,
        responseMs: 2.4,
        metrics: counters,
        status: status({
          isLearner: true,
          index: index - 400_000 + second * 9_000,
          applied: index - 400_000 + second * 9_000,
        }),
      }),
    ];
  });
  return modelOf(...steps);
}

const lost = () => {
  const elected = status({ leaderId: "a2", term: 15 });
  return modelOf(healthy, [silent(1), member(2, { status: elected }), member(3, { status: elected })]);
};

describe("The dashboard's Screen", () => {
  for (const [columns, rows] of [
    [80, 24],
    [100, 30],
    [120, 40],
  ] as const) {
    it(`shows a busy cluster at ${columns}x${rows}`, () => {
      matches(`busy-${columns}x${rows}`, frame(busy(), columns, rows));
    });
    it(`shows a lost leader and the new one at ${columns}x${rows}`, () => {
      matches(`lost-${columns}x${rows}`, frame(lost(), columns, rows));
    });
  }

  it("shows the last known state and the retry delay while no member responds", () => {
    matches("unreachable-80x24", frame(modelOf(healthy, [], []), 80, 24));
  });

  it("shows the revision and the term as unknown if no member has ever responded", () => {
    assert.match(frame(modelOf([]), 100, 30), /rev - {2}term -/);
  });

  it('shows "connecting" before the first response', () => {
    matches("connecting-80x24", frame(undefined, 80, 24));
  });

  it("shows one line per member on a terminal smaller than 80x20", () => {
    matches("compact-60x8", frame(lost(), 60, 8));
  });

  it("shows the details view, the help view and the leadership transfer dialog", () => {
    const show = (change: Partial<ScreenState>) =>
      frame(busy(), 80, 24, { state: { ...initialScreenState, selectedId: "a2", ...change } });
    matches("details-80x24", show({ view: "details" }));
    matches("help-80x24", show({ view: "help" }));
    const dialog = { targetId: "a2", targetName: "n2", typed: "n", error: "type n2 to confirm" };
    matches("dialog-80x24", show({ dialog: { ...dialog, phase: "typing" } }));
  });

  it("shows a dialog on a small terminal, and asks for a larger one if it does not fit", () => {
    const dialog = {
      targetId: "a2",
      targetName: "n2",
      typed: "n",
      error: undefined,
      phase: "typing",
    } as const;
    const state = { ...initialScreenState, dialog };
    assert.match(words(frame(busy(), 40, 8, { state })), /Type n2 and press Enter; Esc cancels\. > n█/);
    assert.match(words(frame(busy(), 20, 4, { state })), /Enlarge the terminal, or press Esc/);
  });

  it("cuts off no text at 80 columns, even with long events, alarms, URLs and messages", () => {
    const long = `${"a long explanation ".repeat(7)}end`;
    const errors = ["memberID:1311768467463790320 alarm:NOSPACE"];
    const clientUrls = [1, 2].map((at) => `https://member-${at}.metastore.example.internal:2379`);
    const counts = metrics({ watchers: 1_234_567, slowWatchers: 12_345, compactRevision: 1_234_567_890 });
    const troubled = modelOf([member(1, { clientUrls, status: status({ errors }), metrics: counts })]);
    const abilities = { canMoveLeader: true, canInjectFaults: true, canBrowse: true };
    for (const model of [busy(), troubled, modelOf(healthy, [member(1), silent(2, long)])]) {
      for (const view of ["main", "help", "details"] as const) {
        for (const notice of [undefined, long]) {
          const drawn = frame(model, 80, 24, { abilities, state: { ...initialScreenState, view, notice } });
          assert.doesNotMatch(drawn, /…|enlarge/);
          assert.match(drawn.trimEnd(), notice === undefined ? /q quit$/ : /end$/);
        }
      }
    }
  });

  it("offers to kill and pause members only in a playground cluster", () => {
    assert.doesNotMatch(frame(busy(), 80, 24), /kill/);
    const abilities = { canMoveLeader: true, canInjectFaults: true };
    assert.match(frame(busy(), 80, 24, { abilities }), /x kill\/start +p pause/);
  });

  it("shows the first two of six alarms, and counts the rest", () => {
    const errors = Array.from({ length: 6 }, (_, i) => `memberID:${0xb0 + i} alarm:CORRUPT`);
    const drawn = frame(modelOf([member(1, { status: status({ errors }) })]), 80, 24);
    assert.match(drawn, /✖ CORRUPT b0[\s\S]*✖ CORRUPT b1[\s\S]*and 4 more/);
  });

  it("scrolls to the selected member if not all members fit", () => {
    const many = modelOf(Array.from({ length: 20 }, (_, i) => member(i + 1)));
    const drawn = frame(many, 80, 24, { state: { ...initialScreenState, selectedId: "a20" } });
    assert.match(drawn, /Members 13 to 20 of 20/);
    assert.match(drawn, /▸ n20/);
  });

  it("never exceeds the terminal's rows or columns, at any size", async function () {
    this.timeout(120_000);
    const models = {
      none: undefined,
      busy: busy(),
      lost: lost(),
      empty: modelOf([]),
      unreachable: modelOf(healthy, []),
    };
    const names = Object.keys(models) as (keyof typeof models)[];
    const views = ["main", "help", "details"] as const;
    await fc.assert(
      fc.property(
        fc.integer({ min: 0, max: 140 }),
        fc.integer({ min: 0, max: 45 }),
        fc.constantFrom(...names),
        fc.constantFrom(...views),
        (columns, rows, name, view) => {
          const lines = frame(models[name], columns, rows, { state: { ...initialScreenState, view } }).split(
            "\n",
          );
          assert.ok(lines.length <= Math.max(1, rows), `${lines.length} lines`);
          for (const line of lines) assert.ok(textWidth(line) <= Math.max(1, columns), line);
        },
      ),
      { numRuns: 30 },
    );
  });

  it("keeps lines within the width with long or wide-character member names", () => {
    const odd = [
      member(1, { name: "日本語の名前がとても長いサーバー" }),
      member(2, { name: "x".repeat(80) }),
    ];
    const lines = frame(modelOf(odd), 100, 30).split("\n");
    for (const line of lines) assert.ok(textWidth(line) <= 100, line);
    assert.equal(sample(0, odd).members.length, 2);
  });
});
