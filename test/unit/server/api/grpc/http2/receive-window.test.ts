import assert from "node:assert/strict";
import * as fc from "fast-check";
import { ReceiveWindow } from "../../../../../../src/server/api/grpc/http2/receive-window.ts";

describe("HTTP/2 ReceiveWindow", () => {
  it("accepts exactly as many bytes as its size", () => {
    const window = new ReceiveWindow(100);
    assert.equal(window.receive(60), true);
    assert.equal(window.receive(40), true);
    assert.equal(window.receive(0), true);
    assert.equal(window.receive(1), false);
  });

  it("returns credit once half of the window has been consumed", () => {
    const window = new ReceiveWindow(100);
    window.receive(100);
    assert.equal(window.consume(49), 0);
    assert.equal(window.consume(1), 50);
    assert.equal(window.receive(51), false);
    assert.equal(window.consume(49), 0);
  });

  it("keeps the sender's credit plus the unconsumed bytes above half of the window size, for any order of receiving and consuming", async () => {
    const step = fc.tuple(fc.boolean(), fc.nat(150));
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const window = new ReceiveWindow(100);
        let credit = 100;
        let unconsumed = 0;
        for (const [isTake, bytes] of steps) {
          if (isTake) {
            const some = Math.min(bytes, credit);
            assert.equal(window.receive(some), true);
            credit -= some;
            unconsumed += some;
          } else {
            const some = Math.min(bytes, unconsumed);
            unconsumed -= some;
            credit += window.consume(some);
          }
          assert.ok(credit + unconsumed <= 100 && credit + unconsumed > 50);
        }
        assert.equal(window.receive(credit + 1), false);
      }),
    );
  });
});
