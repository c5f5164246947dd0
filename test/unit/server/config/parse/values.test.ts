import assert from "node:assert/strict";
import * as fc from "fast-check";
import { type FlagType, isDefault } from "../../../../../src/server/config/flags/flag-spec.ts";
import {
  parseBoolean,
  parseDurationMs,
  parseInteger,
  parseList,
} from "../../../../../src/server/config/parse/values.ts";
import { load, usageError } from "../config-fixture.ts";

const raw = (text: string) => ({ text, source: "--x" });

describe("Parsing of flag values", () => {
  it("parses Go's spellings of true and false", () => {
    for (const text of ["true", "TRUE", "True", "t", "T", "1"]) assert.equal(parseBoolean(raw(text)), true);
    for (const text of ["false", "FALSE", "f", "F", "0"]) assert.equal(parseBoolean(raw(text)), false);
    for (const text of ["", "yes", "2", "on"])
      assert.throws(() => parseBoolean(raw(text)), usageError(/neither/));
  });

  it("parses Go durations and rejects malformed ones", () => {
    for (const [text, milliseconds] of [
      ["0", 0],
      ["0s", 0],
      ["5s", 5_000],
      ["1h30m", 5_400_000],
      ["1.5s", 1_500],
      [".5s", 500],
      ["100us", 0.1],
      ["100µs", 0.1],
      ["1000000ns", 1],
      ["2h0m0s", 7_200_000],
      ["1.s", 1_000],
      ["100μs", 0.1],
      ["7d", 604_800_000],
    ] as const) {
      assert.equal(parseDurationMs(raw(text)), milliseconds, text);
    }
    for (const text of ["", "5", "s", "-5s", "1mo", "1h-5m", "1e3s", "9999999999999h", "."]) {
      assert.throws(() => parseDurationMs(raw(text)), usageError(/not a valid duration/), text);
    }
  });

  it("parses any combination of hours, minutes and milliseconds", async () => {
    await fc.assert(
      fc.property(fc.nat({ max: 1_000 }), fc.nat({ max: 59 }), fc.nat({ max: 999 }), (h, m, ms) => {
        assert.equal(parseDurationMs(raw(`${h}h${m}m${ms}ms`)), h * 3_600_000 + m * 60_000 + ms);
      }),
    );
  });

  it("parses signed integers, and for arbitrary text either returns an integer within bounds or throws a usage error", async () => {
    assert.equal(parseInteger(raw("-5"), { min: -5, max: 5 }), -5);
    assert.equal(parseInteger(raw("+5"), { min: -5, max: 5 }), 5);
    await fc.assert(
      fc.property(fc.string(), (text) => {
        try {
          const number = parseInteger(raw(text), { min: 0, max: 100 });
          assert.ok(Number.isInteger(number) && number >= 0 && number <= 100);
        } catch (error) {
          assert.ok(usageError(/not an integer/)(error));
        }
      }),
    );
  });

  it("accepts a size with a unit wherever it accepts bytes, and still reads Go's integers", () => {
    const bytesOf = (text: string) => load({ flags: { "max-request-bytes": text } }).requestSizeBytesMax;
    assert.deepEqual(
      ["2MB", "1.5 MiB", "0x100b", "0b100000000000"].map(bytesOf),
      [2e6, 1_572_864, 4_107, 2_048],
    );
    const config = load({
      flags: { storage: "rocksdb", "quota-backend-bytes": "8GB", "storage-cache-bytes": "1GiB" },
    });
    assert.deepEqual([config.quotaBytes, config.cacheSizeBytes], [8e9, 2 ** 30]);
    assert.throws(() => bytesOf("2XB"), usageError(/not a size/));
  });

  it("drops empty items from lists", () => {
    assert.deepEqual(parseList(raw(" a, b,,c ")), ["a", "b", "c"]);
    assert.deepEqual(parseList(raw("")), []);
  });

  it("recognizes a flag's default value in another notation, such as 60s for 1m", () => {
    const spec = (type: FlagType, fallback: string) => ({ type, default: fallback });
    assert.equal(isDefault(raw("F"), spec("boolean", "false")), true);
    assert.equal(isDefault(raw("60s"), spec("duration", "1m")), true);
    assert.equal(isDefault(raw("0xa"), spec("integer", "10")), true);
    assert.equal(isDefault(raw("a, b"), spec("list", "a,b")), true);
    assert.equal(isDefault(raw("A"), spec("string", "a")), false);
  });
});
