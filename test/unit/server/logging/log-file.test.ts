import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  closeSync,
  constants,
  mkdtempSync,
  openSync,
  readFileSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SystemClock } from "../../../../src/lib/clock.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { LogFile } from "../../../../src/server/logging/log-file.ts";
import { missing } from "../../../support/harness/facilities.ts";
import { skipIf } from "../../../support/harness/skip.ts";

describe("The writer of a log file", () => {
  let folder: string;
  let path: string;
  let dropped: number;
  const open = (): LogFile =>
    new LogFile(path, new SystemClock(), {
      writeFailed: assert.ifError,
      restrictionFailed: assert.ifError,
      dropped: (lineCount) => {
        dropped += lineCount;
      },
    });
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "log-file-"));
    path = join(folder, "audit.log");
    dropped = 0;
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  it("appends to an existing file and restricts it to mode 0600", function () {
    skipIf(this, missing.fileModes);
    writeFileSync(path, "old\n");
    chmodSync(path, 0o644);
    const file = open();
    file.write(Buffer.from("new\n"));
    assert.equal(readFileSync(path, "utf8"), "old\nnew\n");
    assert.equal(statSync(path).mode & 0o777, 0o600);
    file.close();
  });

  it("keeps writing to the previous file if the path cannot be reopened", function () {
    skipIf(this, missing.posixFiles);
    path = join(folder, "logs", "audit.log");
    const file = open();
    renameSync(join(folder, "logs"), join(folder, "moved"));
    writeFileSync(join(folder, "logs"), "");
    assert.throws(() => file.reopen());
    file.write(Buffer.from("line\n"));
    file.close();
    assert.equal(readFileSync(join(folder, "moved", "audit.log"), "utf8"), "line\n");
  });

  it("drops whole lines once more than logBufferBytesMax bytes are waiting for a pipe that nobody reads", function () {
    skipIf(this, missing.posixShell);
    execFileSync("mkfifo", [path]);
    const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const file = open();
    const lines = Array.from({ length: 600 }, (_, i) => `${String(i).padEnd(9_999, ".")}\n`);
    for (const line of lines) file.write(Buffer.from(line));
    const expected = lines.slice(0, lines.length - dropped).join("");
    assert.ok(dropped > 0 && expected.length > limits.logBufferBytesMax - 10_000, `${dropped} dropped`);
    const received = Buffer.alloc(expected.length);
    for (let bytes = 0; bytes < received.length; file.reopen())
      bytes += readSync(reader, received, bytes, received.length - bytes, null);
    file.close();
    closeSync(reader);
    assert.ok(received.toString() === expected);
  });

  it("drops lines that arrive after it is closed", () => {
    const file = open();
    file.close();
    file.write(Buffer.from("late\n"));
    assert.deepEqual([dropped, readFileSync(path, "utf8")], [1, ""]);
  });
});
