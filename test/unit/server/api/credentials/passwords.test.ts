import assert from "node:assert/strict";
import { limits } from "../../../../../src/lib/limits.ts";
import { Passwords } from "../../../../../src/server/api/credentials/passwords.ts";

describe("Passwords", () => {
  let passwords: Passwords;
  beforeEach(() => {
    passwords = new Passwords(4);
  });
  afterEach(() => passwords.close());

  it("are right or wrong by their hash, and a changed hash counts at once", async () => {
    const hash = await passwords.hash("secret", "a:1");
    assert.match(hash, /^\$2[aby]\$04\$.{53}$/);
    assert.equal(await passwords.isRight("secret", hash, "a:1"), true);
    assert.equal(await passwords.isRight("secret", hash, "a:1"), true);
    assert.equal(await passwords.isRight("Secret", hash, "a:1"), false);
    assert.equal(await passwords.isRight("secret", await passwords.hash("another", "a:1"), "a:1"), false);
    await assert.rejects(passwords.hash("x".repeat(73), "a:1"), /exceeds 72 bytes/);
  });

  it("never keep others waiting while they are hashed", async () => {
    const slow = new Passwords(12);
    await slow.hash("warm", "a:1");
    let longestMs = 0;
    let lastMs = performance.now();
    const timer = setInterval(() => {
      longestMs = Math.max(longestMs, performance.now() - lastMs);
      lastMs = performance.now();
    }, 1);
    const startMs = performance.now();
    await slow.hash("secret", "a:1");
    const tookMs = performance.now() - startMs;
    clearInterval(timer);
    slow.close();
    assert.ok(longestMs < tookMs / 2, `${longestMs} of ${tookMs} ms`);
  });

  it("wait for each other: passwordsWaitingPerPeerMax of one address, passwordsWaitingMax of all (etcd issue 13768)", async () => {
    const ask = (peer: string) => passwords.hash("secret", peer);
    const ofOne = Array.from({ length: limits.passwordsWaitingPerPeerMax }, (_, port) =>
      ask(`10.0.0.1:${port}`),
    );
    await assert.rejects(ask("10.0.0.1:9"), { code: "tooManyRequests" });
    await Promise.all(ofOne);
    const ofAll = Array.from({ length: limits.passwordsWaitingMax }, (_, at) => ask(`10.1.${at}.1:1`));
    await assert.rejects(ask("10.2.0.1:1"), { code: "tooManyRequests" });
    await Promise.all(ofAll);
    await ask("10.2.0.1:1");
  });

  it("take turns by address, and who comes first from one finds room however many others send", async () => {
    const hash = await passwords.hash("secret", "a:1");
    let guessed = 0;
    let refused = 0;
    const guesses = Array.from({ length: limits.passwordsWaitingMax }, async (_, at) => {
      const host = at % (limits.passwordsWaitingMax / limits.passwordsWaitingPerPeerMax);
      await passwords.isRight("guess", hash, `10.0.0.${host}:1`).then(
        () => guessed++,
        () => refused++,
      );
    });
    assert.equal(await passwords.isRight("secret", hash, "10.2.0.1:1"), true);
    assert.ok(guessed <= 20, `after ${guessed} others`);
    await Promise.all(guesses);
    assert.equal(refused, 1);
  });

  it("are never those of a hash that is none, or that would take hours, and others get their answer", async () => {
    const hash = await passwords.hash("secret", "a:1");
    const rest = hash.slice(7);
    const bad = [
      "",
      "x".repeat(60),
      `$2b$99$${rest}`,
      `$2b$31$${rest}`,
      `$3b$04$${rest}`,
      `$2b$04$${"é".repeat(53)}`,
    ];
    const answers = bad.map((each) => passwords.isRight("secret", each, "a:1"));
    assert.equal(await passwords.isRight("secret", hash, "b:1"), true);
    assert.deepEqual(
      await Promise.all(answers),
      bad.map(() => false),
    );
  });

  it("take as long to refuse for nobody as for a user, whatever the cost of hashes", async () => {
    const hash = await passwords.hash("secret", "a:1");
    const timed = async (against: string): Promise<number> => {
      const startMs = performance.now();
      for (let i = 0; i < 10; i++) await passwords.isRight("guess", against, "a:1");
      return performance.now() - startMs;
    };
    await timed(hash);
    const [ofUserMs, ofNobodyMs] = [await timed(hash), await timed("")];
    // A hash of the usual cost takes 64 times as long as these.
    assert.ok(ofNobodyMs < 10 * ofUserMs, `${ofNobodyMs} and ${ofUserMs} ms`);
  });

  it("of a megabyte are wrong, and wait for nothing", async () => {
    const hash = await passwords.hash("secret", "a:1");
    const waiting = Array.from({ length: limits.passwordsWaitingPerPeerMax }, () =>
      passwords.hash("x", "a:1"),
    );
    assert.equal(await passwords.isRight("x".repeat(1_000_000), hash, "a:1"), false);
    await Promise.all(waiting);
  });
});
