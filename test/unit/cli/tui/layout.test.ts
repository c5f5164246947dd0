import assert from "node:assert/strict";
import * as fc from "fast-check";
import { layoutOf, windowOf } from "../../../../src/cli/tui/layout.ts";
import { divide, dividerColumns, rule, sideBySide } from "../../../../src/cli/tui/panels/rule.ts";
import { lineWidth } from "../../../../src/cli/tui/styled-line.ts";

describe("Dashboard layout", () => {
  it("assigns every terminal row to a panel for any number of members, if the terminal is at least 80x20", async () => {
    const size = fc.tuple(fc.integer({ min: 0, max: 300 }), fc.integer({ min: 0, max: 120 }), fc.nat(20));
    await fc.assert(
      fc.property(size, ([columns, rows, members]) => {
        const layout = layoutOf(columns, rows, members);
        if (layout.kind === "compact") {
          assert.ok(columns < 80 || rows < 20);
          return;
        }
        const { memberRows, chartRows, spaceRows, memberChartRows, eventRows } = layout;
        const memberCharts = memberChartRows === 0 ? 0 : memberChartRows + 1;
        assert.equal(8 + memberRows + chartRows + spaceRows + memberCharts + eventRows, rows);
        assert.ok(memberRows >= 1 && eventRows >= 2);
      }),
    );
  });

  it("scrolls a list so that the selected item is visible", async () => {
    assert.deepEqual(windowOf(3, 5, 2), { from: 0, to: 3 });
    assert.deepEqual(windowOf(10, 4, 9), { from: 6, to: 10 });
    assert.deepEqual(windowOf(10, 4, 0), { from: 0, to: 4 });
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 50 }),
        fc.integer({ min: 1, max: 50 }),
        fc.nat(),
        (count, rows, at) => {
          const selected = at % count;
          const { from, to } = windowOf(count, rows, selected);
          assert.ok(from <= selected && selected < to && to - from <= rows && to <= count);
        },
      ),
    );
  });
});

describe("Dashboard panel borders", () => {
  const text = (line: ReturnType<typeof rule>) => line.map((segment) => segment.text).join("");

  it("draw titles, and junctions where vertical dividers meet a horizontal line", () => {
    const line = rule({
      width: 24,
      ends: ["├", "┤"],
      above: [20],
      below: [12, 20],
      titles: [
        { at: 0, text: "Left" },
        { at: 12, text: "Mid" },
      ],
    });
    assert.equal(text(line), "├ Left ─────┬ Mid ──┼──┤");
  });

  it("omit a title that does not fit", () => {
    assert.equal(
      text(rule({ width: 6, ends: ["┌", "┐"], above: [], below: [], titles: [{ at: 0, text: "Members" }] })),
      "┌────┐",
    );
  });

  it("make a row of panels exactly as wide as requested, with vertical dividers at the computed columns", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 20, max: 200 }), (width) => {
        const widths = divide(width, [0.42, 0.3, 0.28]);
        const [line] = sideBySide(
          widths.map((each) => ({ width: each, lines: [] })),
          1,
        );
        assert.equal(lineWidth(line!), width);
        const drawn = text(line!);
        for (const at of dividerColumns(widths)) assert.equal(drawn[at], "│");
      }),
    );
  });
});
