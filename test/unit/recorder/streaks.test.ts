import assert from "node:assert/strict";
import {
  earlierPutCountOf,
  isRoutine,
  overwriteCountOf,
  UNCHANGED_STREAK,
} from "../../../src/history/index.ts";
import { EMPTY, fromUtf8 } from "../../../src/lib/bytes.ts";
import { Streaks, stampAt } from "../../../src/recorder/index.ts";

describe("The recorder's streaks", () => {
  let streaks: Streaks;
  let version: number;

  /** Receives transactions in a minute, and returns whether the last put of the first key is routine. */
  function receive(count: number, minute: number, isLate = false, keys = ["k"]): boolean {
    const fields = {
      value: EMPTY,
      sub: 0,
      createRevision: 1,
      lease: 0n,
      tombstone: false,
    };
    const stamp = stampAt(minute * 60_000, isLate);
    let streak = 0;
    for (let i = 0; i < count; i++) {
      version++;
      [streak = 0] = streaks.add(
        keys.map((key) => ({ ...fields, key: fromUtf8(key), stamp, modRevision: version, version })),
      );
    }
    return isRoutine({ streak });
  }

  /** Receives one transaction, in which only the keys in `changed` get new values. */
  function receiveRound(minute: number, changed: string, unchanged = ""): number[] {
    const fields = {
      value: EMPTY,
      sub: 0,
      createRevision: 1,
      lease: 0n,
      tombstone: false,
      version: ++version,
    };
    const put = (key: string, streak: number) => ({
      ...fields,
      key: fromUtf8(key),
      streak,
      stamp: stampAt(minute * 60_000, false),
      modRevision: version,
    });
    return streaks.add([
      ...[...changed].map((key) => put(key, 0)),
      ...[...unchanged].map((key) => put(key, UNCHANGED_STREAK)),
    ]);
  }

  beforeEach(() => {
    streaks = new Streaks();
    version = 0;
  });

  it("make a key busy from its tenth overwrite until a long pause", () => {
    assert.deepEqual([receive(10, 100), receive(1, 101), receive(1, 120)], [false, true, false]);
  });

  it("do not make a key busy whose changes of a day arrive together", () => {
    assert.deepEqual([receive(5, 100), receive(50, 1_500, true), receive(1, 1_500)], [false, false, false]);
  });

  it("interrupt a run at a transaction that does other work, unless that is repeated too", () => {
    const both = ["k", "config"];
    assert.deepEqual(
      [receive(11, 100), receive(1, 100, false, both), receive(10, 100, false, both)],
      [true, false, true],
    );
  });

  it("make a key busy next to unchanged puts, and make no change of a round routine that changes those too", () => {
    receiveRound(100, "kc");
    for (let minute = 101; minute < 130; minute++) receiveRound(minute, "k", "c");
    assert.ok(isRoutine({ streak: receiveRound(130, "k", "c")[0] }));
    assert.deepEqual(receiveRound(131, "kc"), [0, 0]);
  });

  it("make both keys of a transaction busy if one of them changes only in every third round", () => {
    for (let round = 0; round < 30; round++) {
      const found = round % 3 === 0 ? receiveRound(100, "ks") : receiveRound(100, "k", "s");
      if (round % 3 === 0) assert.ok(!found.some((streak) => isRoutine({ streak })));
    }
    const found = receiveRound(100, "ks");
    assert.deepEqual(found.map(overwriteCountOf), [30, 10]);
    assert.deepEqual(found.map(earlierPutCountOf), [30, 30]);
  });

  it("keep a key busy during and after a catch-up", () => {
    assert.deepEqual([receive(11, 100), receive(1, 1_500, true), receive(1, 1_500)], [true, true, true]);
  });

  it("do not continue a run that had ended before the recorder fell behind", () => {
    receive(11, 100);
    streaks.advanceTo(200 * 60_000);
    assert.equal(receive(1, 201, true), false);
  });
});
