import assert from "node:assert/strict";
import { changedFields, unifiedDiff } from "../../../../../src/cli/framework/terminal/unified-diff.ts";

function diff(before: string | undefined, after: string | undefined, isColored = false): string {
  const bytes = (text: string | undefined) => (text === undefined ? undefined : Buffer.from(text));
  return unifiedDiff({ key: Buffer.from("k"), before: bytes(before), after: bytes(after) }, { isColored });
}

describe("unifiedDiff", () => {
  it("shows changed lines with their context, and nothing for equal values", () => {
    assert.equal(diff("a\nb", "a\nc"), "--- k\n+++ k\n@@ -1,2 +1,2 @@\n a\n-b\n+c\n");
    assert.equal(diff("a", "a"), "");
  });

  it("names /dev/null for a key that is created or deleted, even if its value is empty", () => {
    assert.equal(diff(undefined, "a"), "--- /dev/null\n+++ k\n@@ -0,0 +1 @@\n+a\n");
    assert.equal(diff("", undefined), "--- k\n+++ /dev/null\n");
  });

  it("marks a final newline that only one value has", () => {
    assert.match(diff("a", "a\n"), /-a\n\\ No newline at end of file\n\+a\n$/);
  });

  it("describes binary values by size, and escapes control characters but not its own colours", () => {
    assert.match(diff("\0", "ab"), /Binary values differ \(1 bytes -> 2 bytes\)/);
    assert.ok(diff("a", "\u001b[2J", true).includes("\u001b[32m+\\x1b[2J\u001b[39m"));
  });

  it("compares JSON by field, without rounding numbers", () => {
    assert.equal(
      diff('{"a":1,"id":9007199254740992}', '{"a":1,"id":9007199254740993}'),
      '--- k\n+++ k\n@@ -1,4 +1,4 @@\n {\n   "a": 1,\n-  "id": 9007199254740992\n+  "id": 9007199254740993\n }\n',
    );
  });

  it("shows JSON as it is stored if only its formatting differs, or if the other value is not JSON", () => {
    assert.match(diff('{"a":1}', '{"a": 1}'), /\n-{"a":1}\n\+{"a": 1}\n$/);
    assert.match(diff('{"a":1}', '{"a":1'), /\n-{"a":1}\n\+{"a":1\n$/);
  });

  it("replaces the whole value if too many lines differ", () => {
    const lines = (mark: string) => Array.from({ length: 1_100 }, (_, index) => mark + index).join("\n");
    assert.match(diff(lines("a"), lines("b")), /^--- k\n\+\+\+ k\n@@ -1,1100 \+1,1100 @@\n-a0\n/);
  });
});

describe("changedFields", () => {
  const fields = (before: string, after: string) => changedFields(Buffer.from(before), Buffer.from(after));

  it("names every field that is changed, added or removed", () => {
    assert.deepEqual(
      fields(
        '{"routes":[{},{"timeoutMs":3}],"id":9007199254740992,"port":1,"a.b":null}',
        '{"routes":[{},{"timeoutMs":3000}],"id":9007199254740993,"port":"1","constructor":{"x":[true]}}',
      ),
      [
        "routes[1].timeoutMs: 3 -> 3000",
        "id: 9007199254740992 -> 9007199254740993",
        'port: 1 -> "1"',
        '["a.b"]: null -> (none)',
        'constructor: (none) -> {"x":[true]}',
      ],
    );
  });

  it("shows an inserted element as one change", () => {
    assert.deepEqual(fields("[1,2,3]", "[1,9,2,3]"), ["[1]: (none) -> 9"]);
  });

  it("shortens long values around their difference, and escapes control characters", () => {
    const long = (mark: string) => JSON.stringify([`${"x".repeat(99)}${mark}${"y".repeat(99)}`]);
    assert.match(fields(long("A"), long("B"))![0]!, /^\[0\]: \.{3}x{8}Ay{21}\.{3} -> \.{3}x{8}By{21}\.{3}$/);
    assert.match(fields("{}", JSON.stringify({ "\n\u009b": "\u001b\u009b" }))![0]!, /^[ -~]+$/);
  });

  it("returns undefined if the values cannot be compared by field, or no field differs", () => {
    const deep = (text: string) => "[".repeat(50_000) + text + "]".repeat(50_000);
    for (const [before, after] of [
      ["1", "2"],
      ["{}", "[]"],
      ['{"a":1}', '{"a":x}'],
      ['{"a":"<","b":2}', '{"b": 2, "a": "\\u003c"}'],
      [deep("1"), deep("2")],
    ] as const)
      assert.equal(fields(before, after), undefined);
  });
});
