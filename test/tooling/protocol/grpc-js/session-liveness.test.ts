import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import type { ServerHttp2Session } from "node:http2";
import { limits } from "../../../../src/lib/limits.ts";
import { SessionLiveness } from "../../../protocol/grpc-js/session-liveness.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";

const PING_TIMEOUT_MS = 20_000;

/** A session whose byte count and PING acknowledgements the test controls. */
class FakeSession extends EventEmitter {
  destroyed = false;
  readonly #socket = { bytesRead: 0 };
  readonly pings: ((error: Error | null) => void)[] = [];
  isDestroyed = false;
  canPing = true;

  get socket(): { bytesRead: number } {
    if (this.destroyed) throw new TypeError("a destroyed session has no socket");
    return this.#socket;
  }

  ping(callback: (error: Error | null) => void): boolean {
    if (this.canPing) this.pings.push(callback);
    return this.canPing;
  }

  destroy(): void {
    this.isDestroyed = true;
    this.emit("close");
  }
}

describe("SessionLiveness (keepalive pings for HTTP/2 sessions)", () => {
  let clock: SimClock;
  let liveness: SessionLiveness;
  let session: FakeSession;

  beforeEach(() => {
    clock = new SimClock();
    liveness = new SessionLiveness(clock, PING_TIMEOUT_MS);
    session = new FakeSession();
    liveness.watch(session as unknown as ServerHttp2Session);
  });

  /** Advances the clock by two check intervals, so that the second check finds no new bytes. */
  const fallSilent = (): void => clock.advance(2 * limits.livenessCheckIntervalMsMax);

  it("destroys a session that is silent for the check interval (livenessCheckIntervalMsMax) and then does not acknowledge a ping in time", () => {
    fallSilent();
    assert.equal(session.pings.length, 1);
    clock.advance(PING_TIMEOUT_MS - 1);
    assert.equal(session.isDestroyed, false);
    clock.advance(1);
    assert.equal(session.isDestroyed, true);
    fallSilent();
    assert.equal(session.pings.length, 1, "a closed session must not be pinged again");
  });

  it("does not ping a session that keeps sending data", () => {
    for (let i = 0; i < 5; i++) {
      session.socket.bytesRead++;
      clock.advance(limits.livenessCheckIntervalMsMax);
    }
    assert.equal(session.pings.length, 0);
  });

  it("skips a destroyed session whose socket has not ended yet", () => {
    session.destroyed = true;
    fallSilent();
    assert.equal(session.pings.length, 0);
    session.emit("close");
    fallSilent();
    assert.equal(session.pings.length, 0);
  });

  it("keeps a silent session that acknowledges its ping, and destroys one whose ping fails", () => {
    fallSilent();
    session.pings[0]?.(null);
    clock.advance(PING_TIMEOUT_MS);
    assert.equal(session.isDestroyed, false);
    clock.advance(limits.livenessCheckIntervalMsMax);
    session.pings[1]?.(new Error("gone"));
    assert.equal(session.isDestroyed, true);
  });

  it("destroys a silent session that cannot be pinged", () => {
    session.canPing = false;
    fallSilent();
    assert.equal(session.isDestroyed, true);
  });

  it("sends no pings after stop(), and resumes them when another session is registered", () => {
    liveness.stop();
    fallSilent();
    assert.equal(session.pings.length, 0);
    liveness.watch(new FakeSession() as unknown as ServerHttp2Session);
    fallSilent();
    assert.equal(session.pings.length, 1);
  });
});
