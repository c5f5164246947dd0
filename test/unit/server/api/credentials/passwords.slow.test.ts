import assert from "node:assert/strict";
import { mock } from "node:test";
import { Worker } from "node:worker_threads";
import { Passwords } from "../../../../../src/server/api/credentials/passwords.ts";
import { createMemory } from "../../../../support/client-memory.ts";
import { settleIo } from "../../../../support/harness/polling.ts";
import { cpuMsOf } from "../../../../support/harness/test-clock.ts";

const from = (peer: string) => ({ peer, isCancelled: false });

describe("Password checking", () => {
  let passwords: Passwords;
  beforeEach(() => {
    passwords = new Passwords(4, createMemory());
  });
  afterEach(() => passwords.close());

  it("accepts only the password that matches the given hash, and rejects new passwords over 72 bytes", async () => {
    const hash = await passwords.hash("secret", from("a:1"));
    assert.match(hash, /^\$2[aby]\$04\$.{53}$/);
    assert.equal(await passwords.isRight("alice", "secret", hash, from("a:1")), true);
    assert.equal(await passwords.isRight("alice", "secret", hash, from("a:1")), true);
    assert.equal(await passwords.isRight("alice", "Secret", hash, from("a:1")), false);
    assert.equal(
      await passwords.isRight("alice", "secret", await passwords.hash("another", from("a:1")), from("a:1")),
      false,
    );
    await assert.rejects(passwords.hash("x".repeat(73), from("a:1")), /exceeds 72 bytes/);
  });

  it("does not block the event loop while hashing", async () => {
    const slow = new Passwords(12, createMemory());
    await slow.hash("warm", from("a:1"));
    let isDone = false;
    const hashing = slow.hash("secret", from("a:1")).finally(() => (isDone = true));
    let iterations = 0;
    for (; !isDone; iterations++) await settleIo(1);
    await hashing;
    slow.close();
    // Hashing on this thread would allow only a few iterations, even if it were split into parts.
    assert.ok(iterations > 100, `${iterations} event-loop iterations`);
  });

  describe("under concurrent logins", () => {
    let hash: string;
    /** Returns the number of tasks that were sent to the bcrypt thread during the test. */
    let bcryptRuns: () => number;
    beforeEach(async () => {
      hash = await passwords.hash("secret", from("a:1"));
      const posted = mock.method(Worker.prototype, "postMessage");
      bcryptRuns = () => posted.mock.callCount();
    });
    afterEach(() => mock.restoreAll());

    const guess = (count: number, callOf: (i: number) => ReturnType<typeof from>) =>
      Array.from({ length: count }, (_, i) => passwords.isRight("alice", `guess ${i}`, hash, callOf(i)));

    for (const password of ["secret", "wrong"]) {
      it(`runs bcrypt only once for 500 identical logins from one host (password "${password}")`, async () => {
        const checks = Array.from({ length: 500 }, (_, port) =>
          passwords.isRight("alice", password, hash, from(`a:${port}`)),
        );
        assert.deepEqual(new Set(await Promise.all(checks)), new Set([password === "secret"]));
        assert.equal(bcryptRuns(), 1);
      });
    }

    it("makes a login wait for earlier wrong guesses on the same connection, even if its password is cached as correct (etcd issue 13768)", async () => {
      await passwords.isRight("alice", "secret", hash, from("b:1"));
      const guesses = guess(30, () => from("a:1"));
      const last = passwords.isRight("alice", "secret", hash, from("a:1")).then(bcryptRuns);
      // The user's own login must not complete the attacker's identical guess early.
      assert.equal(await passwords.isRight("alice", "secret", hash, from("b:1")), true);
      assert.equal(await last, 31);
      await Promise.all(guesses);
    });

    for (const [source, peerOf, isSameUser] of [
      ["many connections of another host", (i: number) => `b:${i}`, true],
      ["another connection of the same host", () => "a:2", true],
      ["many connections of the same host, for another user", (i: number) => `a:${i}`, false],
    ] as const) {
      it(`checks a correct password after only one wrong guess, although 300 guesses are queued from ${source}`, async () => {
        const own = isSameUser ? hash : await passwords.hash("secret", from("a:1"));
        let finished = 0;
        for (const each of guess(300, (i) => from(peerOf(i)))) each.then(() => finished++).catch(() => {});
        assert.equal(await passwords.isRight(isSameUser ? "alice" : "bob", "secret", own, from("a:1")), true);
        assert.equal(finished, 1);
      });
    }

    it("drops cancelled checks that are still queued, and finishes the running check", async () => {
      const call = from("a:1");
      const guesses = guess(100, () => call);
      call.isCancelled = true;
      const outcomes = await Promise.allSettled(guesses);
      assert.equal(outcomes.filter(({ status }) => status === "fulfilled").length, 1);
      assert.equal(bcryptRuns(), 1);
    });
  });

  it("treats the password as wrong if the stored bcrypt hash is malformed or has an excessive cost factor", async () => {
    const hash = await passwords.hash("secret", from("a:1"));
    const rest = hash.slice(7);
    const bad = [
      "",
      "x".repeat(60),
      `$2b$99$${rest}`,
      `$2b$31$${rest}`,
      `$3b$04$${rest}`,
      `$2b$04$${"é".repeat(53)}`,
    ];
    const results = bad.map((each) => passwords.isRight("alice", "secret", each, from("a:1")));
    assert.equal(await passwords.isRight("alice", "secret", hash, from("b:1")), true);
    assert.deepEqual(
      await Promise.all(results),
      bad.map(() => false),
    );
  });

  it("takes less than ten times as long for an unknown user as for an existing user when the bcrypt cost is set low", async () => {
    const hash = await passwords.hash("secret", from("a:1"));
    let guesses = 0;
    const timed = (against: string): Promise<number> =>
      cpuMsOf(async () => {
        for (let i = 0; i < 10; i++)
          await passwords.isRight("alice", `guess ${guesses++}`, against, from("a:1"));
      });
    await timed(hash);
    const [knownUserMs, unknownUserMs] = [await timed(hash), Math.min(await timed(""), await timed(""))];
    // A hash of the default cost would take 64 times as long as these.
    assert.ok(unknownUserMs < 10 * knownUserMs, `${unknownUserMs} and ${knownUserMs} ms`);
  });

  it("rejects a megabyte-long password without queueing it", async () => {
    const hash = await passwords.hash("secret", from("a:1"));
    const waiting = passwords.hash("x", from("a:1"));
    assert.equal(
      await Promise.race([waiting, passwords.isRight("alice", "x".repeat(1_000_000), hash, from("a:1"))]),
      false,
    );
    await waiting;
  });
});
