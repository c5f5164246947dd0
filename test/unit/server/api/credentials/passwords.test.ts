import assert from "node:assert/strict";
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
    const [knownUserMs, unknownUserMs] = [await timed(hash), await timed("")];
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
