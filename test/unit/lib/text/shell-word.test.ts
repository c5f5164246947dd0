import assert from "node:assert/strict";
import { shellWordOn } from "../../../../src/lib/text/shell-word.ts";

describe("shellWordOn", () => {
  it("quotes a value if a POSIX shell would otherwise split or interpret it", () => {
    assert.equal(shellWordOn("linux", "n1=http://a:1,n2=http://b:1"), "n1=http://a:1,n2=http://b:1");
    assert.equal(shellWordOn("linux", "it's a name"), `'it'\\''s a name'`);
    assert.equal(shellWordOn("linux", "http://[::1]:1"), "'http://[::1]:1'");
    assert.equal(shellWordOn("linux", ""), "''");
    assert.equal(shellWordOn("linux", "$(reboot)"), "'$(reboot)'");
    assert.equal(shellWordOn("linux", String.raw`a\';b`), String.raw`'a'\\''\'';b'`);
  });

  it("uses the double quotes of cmd.exe on Windows", () => {
    assert.equal(shellWordOn("win32", ".\\restored"), ".\\restored");
    assert.equal(shellWordOn("win32", "C:\\Jo's data\\"), `"C:\\Jo's data\\\\"`);
    assert.equal(shellWordOn("win32", 'a" & b'), '"a"" & b"');
    assert.equal(shellWordOn("win32", ""), '""');
  });
});
