import assert from "node:assert/strict";
import * as fc from "fast-check";
import { toJsonField, toLine } from "../../../../../src/cli/framework/output/escape.ts";
import { Output, type OutputFormat, wantsColor } from "../../../../../src/cli/framework/output/output.ts";
import { formatTable } from "../../../../../src/cli/framework/output/table.ts";
import { countText, formatSize, hexId } from "../../../../../src/lib/text/format.ts";

function capture(format: OutputFormat, isTerminal: boolean, isQuiet = false, columns = 20) {
  const written = { stdout: "", stderr: "" };
  const stream = (name: "stdout" | "stderr") => ({
    isTTY: isTerminal,
    columns,
    write: (chunk: string | Uint8Array) => {
      written[name] += typeof chunk === "string" ? chunk : Buffer.from(chunk).toString("latin1");
      return true;
    },
  });
  const out = new Output({ format, isColored: false, isQuiet }, stream("stdout"), stream("stderr"));
  return { out, written };
}

describe("CLI Output", () => {
  it("prints remarks to stderr only on a terminal, and not with JSON or --quiet", () => {
    for (const [format, isTerminal, isQuiet, expected] of [
      ["table", true, false, "rev 1\n"],
      ["simple", false, false, ""],
      ["json", true, false, ""],
      ["table", true, true, ""],
    ] as const) {
      const { out, written } = capture(format, isTerminal, isQuiet);
      out.remark("rev 1");
      assert.deepEqual(written, { stdout: "", stderr: expected });
    }
  });

  it("prints JSON on one line in a pipe and indented on a terminal", async () => {
    const piped = capture("json", false);
    await piped.out.json({ a: 1 });
    assert.equal(piped.written.stdout, '{"a":1}\n');
    const terminal = capture("json", true);
    await terminal.out.json({ a: 1 });
    assert.equal(terminal.written.stdout, '{\n  "a": 1\n}\n');
    const lines = capture("jsonl", true);
    await lines.out.json({ a: 1 });
    assert.equal(lines.written.stdout, '{"a":1}\n');
  });

  it("prints the same text for many lines at once as for each line alone", async () => {
    const texts = Array.from({ length: 20_000 }, (_, index) => `é${index}\u001b\u009b`);
    for (const isTerminal of [true, false]) {
      const alone = capture("jsonl", isTerminal);
      for (const text of texts) await alone.out.line(text);
      const joined = capture("jsonl", isTerminal);
      await joined.out.lines(texts.values());
      await joined.out.lines([].values());
      assert.equal(joined.written.stdout, alone.written.stdout);
    }
  });

  it("writes many lines in a few chunks of limited size", async () => {
    const lengths: number[] = [];
    const stream = { write: (chunk: string | Uint8Array) => lengths.push(chunk.length) > 0 };
    const out = new Output({ format: "simple", isColored: false, isQuiet: false }, stream, stream);
    await out.lines(Array.from({ length: 10_000 }, () => "x".repeat(99)).values());
    assert.ok(lengths.length < 100 && Math.max(...lengths) < 100_000, String(lengths));
  });

  it("escapes control characters in text, tables and JSON on a terminal, but not in a pipe", async () => {
    const text = "n1\u001b[2J\u009b2J\u202e";
    for (const isTerminal of [true, false]) {
      const { out, written } = capture("jsonl", isTerminal);
      await out.line(text);
      await out.table(["NAME"], [[text]]);
      await out.json({ text });
      // biome-ignore lint/suspicious/noControlCharactersInRegex: the test checks for control characters
      assert.equal(/[\u001b\u009b\u202e]/.test(written.stdout), !isTerminal);
      assert.deepEqual(JSON.parse(written.stdout.trimEnd().split("\n").at(-1)!), { text });
    }
  });

  it("waits for a slow reader when it writes bytes", async () => {
    let drain: (() => void) | undefined;
    const stdout = {
      write: (_chunk: string | Uint8Array, onWritten?: () => void) => {
        drain = onWritten;
        return false;
      },
    };
    const out = new Output({ format: "simple", isColored: false, isQuiet: false }, stdout, stdout);
    let isDone = false;
    const written = out.bytes(Buffer.from([0xff])).then(() => {
      isDone = true;
    });
    await Promise.resolve();
    assert.equal(isDone, false);
    drain?.();
    await written;
  });

  it("uses colours on a terminal, unless NO_COLOR is set or TERM is dumb", () => {
    assert.equal(wantsColor(true, {}), true);
    assert.equal(wantsColor(false, {}), false);
    assert.equal(wantsColor(true, { NO_COLOR: "1" }), false);
    assert.equal(wantsColor(true, { TERM: "dumb" }), false);
  });
});

describe("table and number formatting", () => {
  it("aligns columns and truncates lines at the terminal's width", () => {
    const rows = [
      ["a", "1"],
      ["long name", "2"],
    ];
    assert.equal(formatTable(["NAME", "N"], rows), "NAME       N\na          1\nlong name  2\n");
    assert.equal(formatTable(["NAME", "N"], rows, 8).split("\n")[2], "long na…");
    const wide = [
      ["設定", "1"],
      ["abc", "2"],
    ];
    assert.equal(formatTable(["KEY", "N"], wide), "KEY   N\n設定  1\nabc   2\n");
    assert.equal(formatTable(["KEY"], [["設定設定"]], 6), "KEY\n設定…\n");
  });

  it("formats a table with 200,000 rows", () => {
    const rows = Array.from({ length: 200_000 }, (_, i) => [String(i), "v"]);
    assert.equal(formatTable(["KEY", "VALUE"], rows).split("\n", 2)[1], "0       v");
  });

  it("does not truncate a table on a terminal that reports 0 columns", async () => {
    const { out, written } = capture("table", true, false, 0);
    await out.table(["KEY", "VALUE"], [["a", "1"]]);
    assert.equal(written.stdout, "KEY  VALUE\na    1\n");
  });

  it("uses the singular for a count of one", () => {
    assert.deepEqual(
      [0, 1, 2].map((count) => countText(count, "lease")),
      ["0 leases", "1 lease", "2 leases"],
    );
  });

  it("prints sizes in decimal units", () => {
    assert.deepEqual([0, 999, 1_000, 20_480, 2_100_000_000].map(formatSize), [
      "0 B",
      "999 B",
      "1.0 kB",
      "20 kB",
      "2.1 GB",
    ]);
  });
});

describe("escaping of bytes", () => {
  it("toLine never outputs tabs, newlines or other ASCII control characters", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        // biome-ignore lint/suspicious/noControlCharactersInRegex: the test checks for control characters
        assert.doesNotMatch(toLine(Buffer.from(bytes)), /[\u0000-\u001f\u007f]/);
      }),
    );
    assert.equal(toLine(Buffer.from("naïve ✓ a\\b\t")), "naïve ✓ a\\\\b\\t");
    assert.equal(toLine(Buffer.from([0x61, 0xff])), "a\\xff");
    // The character U+0085 and the raw byte 0x85 must be escaped differently.
    assert.equal(toLine(Buffer.from("\u0085\u2028")), "\\xc2\\x85\\xe2\\x80\\xa8");
    assert.equal(toLine(Buffer.from([0x85])), "\\x85");
  });

  it("toLine gives different output for different bytes", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 6 }), fc.uint8Array({ maxLength: 6 }), (left, right) => {
        const isSame = Buffer.compare(left, right) === 0;
        assert.equal(toLine(Buffer.from(left)) === toLine(Buffer.from(right)), isSame);
      }),
      { numRuns: 2_000 },
    );
  });

  it("toJsonField preserves any bytes, either as text or in a base64 field", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 20 }), (bytes) => {
        const field = toJsonField("value", Buffer.from(bytes));
        const back =
          "valueB64" in field
            ? Buffer.from(field["valueB64"]!, "base64")
            : Buffer.from(JSON.parse(JSON.stringify(field["value"])) as string, "utf8");
        assert.deepEqual(back, Buffer.from(bytes));
      }),
    );
  });

  it("hexId formats negative ids as unsigned hexadecimal", () => {
    assert.equal(hexId(0n), "0");
    assert.equal(hexId(-1n), "ffffffffffffffff");
  });
});
