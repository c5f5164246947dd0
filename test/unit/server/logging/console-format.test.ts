import assert from "node:assert/strict";
import { consoleLine } from "../../../../src/server/logging/logger.ts";

describe("Formatting a JSON log line for the console", () => {
  it("puts time, level, caller, message and fields in columns", () => {
    assert.equal(
      consoleLine('{"level":"info","ts":"T","caller":"wal","n":1,"msg":"opened"}\n'),
      'T\tinfo\twal\topened\t{"n":1}\n',
    );
    assert.equal(consoleLine('{"level":"info","ts":"T","caller":"wal","msg":"m"}'), "T\tinfo\twal\tm\n");
  });

  it("escapes control characters", () => {
    const line = JSON.stringify({
      level: "info",
      ts: "T",
      caller: "wal",
      msg: "a\u001b[31mb\nc\u009b",
      key: "\u0007",
    });
    assert.equal(consoleLine(line), 'T\tinfo\twal\ta\\x1b[31mb\\x0ac\\x9b\t{"key":"\\u0007"}\n');
  });

  it("leaves the line unchanged if it is not a JSON object", () => {
    for (const line of ["", "text\n", "[1]\n", "3\n", "null\n"]) assert.equal(consoleLine(line), line);
  });
});
