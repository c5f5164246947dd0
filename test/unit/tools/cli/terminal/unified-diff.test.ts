import assert from "node:assert/strict";
import { unifiedDiff } from "../../../../../src/tools/cli/terminal/unified-diff.ts";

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

  it("replaces the whole value if too many lines differ", () => {
    const lines = (mark: string) => Array.from({ length: 1_100 }, (_, index) => mark + index).join("\n");
    assert.match(diff(lines("a"), lines("b")), /^--- k\n\+\+\+ k\n@@ -1,1100 \+1,1100 @@\n-a0\n/);
  });
});
