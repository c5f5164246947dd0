import assert from "node:assert/strict";
import { alarmAction, alarmType } from "../../../../src/codec/index.ts";
import { Alarms } from "../../../../src/server/state/alarms.ts";
import { assertCpuMsBelow } from "../../../support/harness/test-clock.ts";

const raise = { action: alarmAction.activate, memberId: 1n, alarm: alarmType.noSpace };

describe("Alarms", () => {
  it("stores a repeatedly raised alarm once, and returns it only from the first request that clears it", () => {
    const alarms = new Alarms();
    assert.equal(alarms.isActive(alarmType.noSpace), false);
    assert.equal(alarms.apply(raise).length, 1);
    assert.equal(alarms.apply(raise).length, 1);
    assert.deepEqual(alarms.list(), [{ memberId: 1n, alarm: alarmType.noSpace }]);
    assert.equal(alarms.isActive(alarmType.noSpace), true);
    const clear = { ...raise, action: alarmAction.deactivate };
    assert.equal(alarms.apply(clear).length, 1);
    assert.equal(alarms.apply(clear).length, 0);
    assert.equal(alarms.isActive(alarmType.noSpace), false);
  });

  it("returns all alarms for a GET of type NONE, and otherwise only the requested type", () => {
    const alarms = new Alarms();
    alarms.apply(raise);
    alarms.apply({ ...raise, memberId: 2n, alarm: alarmType.corrupt });
    const get = { action: alarmAction.get, memberId: 0n, alarm: alarmType.none };
    assert.equal(alarms.apply(get).length, 2);
    assert.equal(alarms.apply({ ...get, alarm: alarmType.corrupt }).length, 1);
  });

  it("does not raise an alarm of type NONE", () => {
    const alarms = new Alarms();
    assert.deepEqual(alarms.apply({ ...raise, alarm: alarmType.none }), []);
    assert.deepEqual(alarms.list(), []);
  });

  it("reports an alarm type as active until it has been cleared for every member that raised it", () => {
    const alarms = new Alarms();
    const clear = { ...raise, action: alarmAction.deactivate };
    for (const request of [raise, raise, { ...raise, memberId: 2n }, clear, clear]) alarms.apply(request);
    assert.equal(alarms.isActive(alarmType.noSpace), true);
    alarms.restore(alarms.list());
    assert.equal(alarms.isActive(alarmType.noSpace), true);
    alarms.apply({ ...clear, memberId: 2n });
    assert.equal(alarms.isActive(alarmType.noSpace), false);
  });

  it("checks for an alarm quickly even if there are 100,000 alarms", () => {
    const alarms = new Alarms();
    for (let memberId = 1n; memberId <= 100_000n; memberId++) alarms.apply({ ...raise, memberId, alarm: 7 });
    assertCpuMsBelow(1_000, () => {
      for (let i = 0; i < 10_000; i++) alarms.isActive(alarmType.noSpace);
    });
  });

  it("restores the same alarms from the output of list()", () => {
    const alarms = new Alarms();
    alarms.apply(raise);
    const copy = new Alarms();
    copy.restore(alarms.list());
    assert.deepEqual(copy.list(), alarms.list());
  });
});
