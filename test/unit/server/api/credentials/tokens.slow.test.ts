import assert from "node:assert/strict";
import { createHmac, generateKeyPairSync } from "node:crypto";
import { SignJWT } from "jose";
import { type ByteString, EMPTY } from "../../../../../src/lib/bytes.ts";
import { type Clock, SystemClock } from "../../../../../src/lib/clock.ts";
import { type JwtSettings, JwtTokens } from "../../../../../src/server/api/credentials/jwt-tokens.ts";
import { SimpleTokens } from "../../../../../src/server/api/credentials/simple-tokens.ts";
import { TokenCache, type Tokens, tokenIdOf } from "../../../../../src/server/api/credentials/tokens.ts";
import { createMemory } from "../../../../support/client-memory.ts";
import { TestClock } from "../../../../support/harness/test-clock.ts";

const TTL_MS = 60_000;
const caller = { user: "älice", checkedAt: 7 };
const timeline = { id: "1111111111111111" };
const alone = {
  memberId: 1n,
  state: { timelines: timeline },
  peerRpc: { wallMsOf: () => Promise.reject(new Error("not connected")) },
};

/** The part of the auth store that simple tokens depend on, with one user. */
function usersWith(passwordHash = "hash") {
  const user = { name: caller.user, passwordHash, roles: [], hasNoPassword: passwordHash === "", since: 2 };
  return {
    tokenKey: "key" as ByteString,
    revision: caller.checkedAt,
    user: (name: string) => (name === user.name ? user : undefined),
  };
}

const pem = (key: { export(options: object): unknown }, type: string): Buffer =>
  Buffer.from(key.export({ type, format: "pem" }) as string);
const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });
const other = generateKeyPairSync("rsa", { modulusLength: 2048 });
const ec = generateKeyPairSync("ec", { namedCurve: "P-256" });
const ed = generateKeyPairSync("ed25519");
const pairOf = (pair: typeof rsa | typeof ec): Pick<JwtSettings, "publicKey" | "privateKey"> => ({
  publicKey: pem(pair.publicKey, "spki"),
  privateKey: pem(pair.privateKey, "pkcs8"),
});
const secret = { publicKey: undefined, privateKey: Buffer.from("a secret that is long enough for HS256") };
const jwt = (
  signMethod: string,
  keys: Pick<JwtSettings, "publicKey" | "privateKey">,
  clock: Clock,
  of = timeline,
) => new JwtTokens({ signMethod, ...keys, ttlMs: TTL_MS }, createMemory(clock), of);

const kinds: Readonly<Record<string, (clock: Clock) => Tokens>> = {
  simple: (clock) => new SimpleTokens(usersWith(), createMemory(clock), TTL_MS, alone),
  RS256: (clock) => jwt("RS256", pairOf(rsa), clock),
  PS384: (clock) => jwt("PS384", pairOf(rsa), clock),
  ES256: (clock) => jwt("ES256", pairOf(ec), clock),
  EdDSA: (clock) => jwt("EdDSA", pairOf(ed as unknown as typeof ec), clock),
  HS256: (clock) => jwt("HS256", secret, clock),
};

for (const [kind, create] of Object.entries(kinds)) {
  describe(`${kind} tokens`, () => {
    it("have different ids if they are issued in the same second with different nonces", async () => {
      const tokens = create(new TestClock());
      const [first, second] = [await tokens.issue(caller, "a"), await tokens.issue(caller, "b")];
      assert.notEqual(tokenIdOf(first), tokenIdOf(second));
      assert.deepEqual(await tokens.verify(first), caller);
    });

    it("identify their user on a member that did not issue them", async () => {
      const token = await create(new SystemClock()).issue(caller);
      const elsewhere = create(new SystemClock());
      assert.equal(elsewhere.findCached(token), undefined);
      assert.deepEqual(await elsewhere.verify(token), caller);
      assert.deepEqual(elsewhere.findCached(token), caller);
    });

    it("are rejected if modified, malformed or expired", async () => {
      const clock = new TestClock();
      const tokens = create(clock);
      const token = await tokens.issue(caller);
      for (let at = 0; at < token.length; at += 7) {
        // "A" and "g" differ in their first bit. The last bits of a signature's last character are padding.
        const changed = token[at] === "A" ? "g" : "A";
        assert.equal(
          await tokens.verify(token.slice(0, at) + changed + token.slice(at + 1)),
          undefined,
          String(at),
        );
      }
      for (const noise of ["", ".", "..", "a.b.c", "a.b.c.d", token.slice(0, -1), `${token}.`])
        assert.equal(await tokens.verify(noise), undefined, noise);
      assert.deepEqual(await tokens.verify(token), caller);
      clock.moveBy(2 * TTL_MS);
      assert.equal(tokens.findCached(token), undefined);
      assert.equal(await tokens.verify(token), undefined);
    });
  });
}

describe("Simple tokens", () => {
  it("are rejected in another timeline, although the key and the password are the same", async () => {
    const tokensOf = (id: string) =>
      new SimpleTokens(usersWith(), createMemory(new TestClock()), TTL_MS, {
        ...alone,
        state: { timelines: { id } },
      });
    assert.equal(
      await tokensOf("2222222222222222").verify(await tokensOf(timeline.id).issue(caller)),
      undefined,
    );
  });

  it("stay valid while they are used, and become invalid when the signing key changes", async () => {
    const clock = new TestClock();
    const users = usersWith();
    const tokens = new SimpleTokens(users, createMemory(clock), TTL_MS, alone);
    const token = await tokens.issue(caller);
    await tokens.verify(token);
    for (let use = 0; use < 5; use++) {
      clock.moveBy(TTL_MS - 1_000);
      assert.deepEqual(tokens.findCached(token), caller);
    }
    users.tokenKey = "another" as ByteString;
    assert.equal(tokens.findCached(token), undefined);
    users.tokenKey = EMPTY;
    assert.equal(await tokens.verify(token), undefined);
    await assert.rejects(tokens.issue(caller), { code: "authNotEnabled" });
  });

  for (const skewMs of [10 * TTL_MS, -10 * TTL_MS])
    it(`are valid for their lifetime on a member whose clock differs from the issuer's by ${skewMs} ms`, async () => {
      const [issuerClock, clock] = [new TestClock(), new TestClock()];
      clock.moveBy(skewMs);
      const issuer = new SimpleTokens(usersWith(), createMemory(issuerClock), TTL_MS, alone);
      const asked: bigint[] = [];
      const tokens = new SimpleTokens(usersWith(), createMemory(clock), TTL_MS, {
        ...alone,
        memberId: 2n,
        // The issuer responds only once.
        peerRpc: {
          wallMsOf: async (member) =>
            asked.push(member) === 1 ? issuerClock.wallMs() : await alone.peerRpc.wallMsOf(),
        },
      });
      const token = await issuer.issue(caller);
      assert.deepEqual(await Promise.all([tokens.verify(token), tokens.verify(token)]), [caller, caller]);
      assert.deepEqual(asked, [1n]);
      clock.moveBy(TTL_MS / 2);
      assert.deepEqual(await tokens.verify(token), caller);
      clock.moveBy(TTL_MS / 2);
      assert.equal(await tokens.verify(token), undefined);
    });

  describe("forged with a stolen signing key", () => {
    const tokensOf = (passwordHash: string) =>
      new SimpleTokens(usersWith(passwordHash), createMemory(new SystemClock()), TTL_MS, alone);

    it("are rejected after the user's password has changed", async () => {
      const forged = await tokensOf("old hash").issue(caller);
      assert.deepEqual(await tokensOf("old hash").verify(forged), caller);
      assert.equal(await tokensOf("new hash").verify(forged), undefined);
    });

    it("are rejected if their auth revision is higher than the server's current one", async () => {
      const tokens = tokensOf("hash");
      assert.equal(await tokens.verify(await tokens.issue({ ...caller, checkedAt: 8 })), undefined);
    });

    it("are rejected for a user that has no password or does not exist", async () => {
      const tokens = tokensOf("");
      assert.equal(await tokens.verify(await tokens.issue(caller)), undefined);
      assert.equal(await tokens.verify(await tokens.issue({ ...caller, user: "unknown" })), undefined);
    });
  });
});

describe("JSON Web Tokens", () => {
  it("are rejected in another timeline, unless they come from an issuer that names no timeline", async () => {
    const clock = new SystemClock();
    const recovered = jwt("HS256", secret, clock, { id: "2222222222222222" });
    assert.equal(await recovered.verify(await jwt("HS256", secret, clock).issue(caller)), undefined);
    const external = await new SignJWT({ username: caller.user, revision: caller.checkedAt })
      .setProtectedHeader({ alg: "HS256" })
      .sign(secret.privateKey);
    assert.deepEqual(await recovered.verify(external), caller);
  });

  it("are rejected if signed with another algorithm or key (JWT algorithm confusion)", async () => {
    const clock = new SystemClock();
    const ours = jwt("RS256", pairOf(rsa), clock);
    for (const theirs of [
      jwt("RS512", pairOf(rsa), clock),
      jwt("RS256", pairOf(other), clock),
      // Signed with the public key as if it were a secret.
      jwt("HS256", { publicKey: undefined, privateKey: pairOf(rsa).publicKey }, clock),
    ])
      assert.equal(await ours.verify(await theirs.issue(caller)), undefined);
    const unsigned = [{ alg: "none" }, { username: "root", revision: 9, exp: 9_999_999_999 }]
      .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
      .join(".");
    assert.equal(await ours.verify(`${unsigned}.`), undefined);
  });

  const signed = (claims: unknown): string => {
    const text = [{ alg: "HS256" }, claims]
      .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
      .join(".");
    return `${text}.${createHmac("sha256", secret.privateKey).update(text).digest("base64url")}`;
  };

  it("are accepted without an expiry time and with the largest 64-bit revision, as in etcd", async () => {
    const tokens = jwt("HS256", secret, new SystemClock());
    assert.deepEqual(await tokens.verify(signed({ username: "root", revision: 2 ** 63 })), {
      user: "root",
      checkedAt: Number.MAX_SAFE_INTEGER,
    });
  });

  it("are rejected despite a valid signature if a claim is missing or has the wrong type (etcd PR 15676, CVE-2025-30204)", async () => {
    const tokens = jwt("HS256", secret, new SystemClock());
    const good = { username: "root", revision: 9, exp: 9_999_999_999 };
    assert.deepEqual(await tokens.verify(signed(good)), { user: "root", checkedAt: 9 });
    for (const [name, right] of Object.entries(good))
      for (const value of [
        ...(name === "exp" ? [] : [undefined]),
        null,
        true,
        [right],
        {},
        -1,
        typeof right === "string" ? 7 : String(right),
      ])
        assert.equal(await tokens.verify(signed({ ...good, [name]: value })), undefined, `${name}: ${value}`);
    for (const token of [signed(null), signed([]), ".".repeat(1_000_000)])
      assert.equal(await tokens.verify(token), undefined);
  });

  it("can be verified but not issued with only a public key", async () => {
    const { publicKey } = pairOf(rsa);
    const verifying = jwt("RS256", { publicKey, privateKey: undefined }, new SystemClock());
    const token = await jwt("RS256", pairOf(rsa), new SystemClock()).issue(caller);
    assert.deepEqual(await verifying.verify(token), caller);
    await assert.rejects(verifying.issue(caller), /verify-only key/);
  });

  it("fail to initialize if the keys are missing, unparsable or mismatched", () => {
    const clock = new SystemClock();
    const noKeys = { publicKey: undefined, privateKey: undefined };
    for (const keys of [
      noKeys,
      { ...noKeys, privateKey: Buffer.from("no key") },
      { ...pairOf(rsa), publicKey: pairOf(other).publicKey },
    ])
      assert.throws(() => jwt("RS256", keys, clock), /--auth-token=jwt/);
    assert.throws(() => jwt("HS256", noKeys, clock), /no key is configured/);
  });
});

describe("The cache of authentication tokens", () => {
  it("evicts the oldest tokens when their total size exceeds its share of the memory, and never returns an expired token", () => {
    const known = new TokenCache(createMemory(undefined, { bytesMax: 64 << 20 }));
    const tokenAt = (at: number) => String(at).padEnd(32_768, ".");
    for (let at = 0; at <= 32; at++) known.add(tokenAt(at), { caller, expiresAtMs: 1 });
    assert.equal(known.get(tokenAt(0), 0), undefined);
    assert.deepEqual(known.get(tokenAt(31), 0)?.caller, caller);
    assert.equal(known.get(tokenAt(31), 1), undefined);
  });

  it("does not grow with tokens that expire without being presented again", () => {
    const clock = new TestClock();
    const memory = createMemory(clock);
    const known = new TokenCache(memory);
    const cachedBytes = () => memory.uses.find(({ name }) => name === "caches")?.bytes;
    known.add("lasting", { caller, expiresAtMs: Number.POSITIVE_INFINITY });
    const sizes = new Set<number | undefined>();
    for (let at = 0; at < 10; at++, clock.advance(2 * TTL_MS)) {
      known.add(`token ${at}`, { caller, expiresAtMs: clock.nowMs() + TTL_MS });
      sizes.add(cachedBytes());
    }
    assert.equal(sizes.size, 1);
    assert.deepEqual(known.get("lasting", clock.nowMs())?.caller, caller);
  });
});

describe("A JSON Web Token with spaces in its signature", () => {
  it("is rejected, as in etcd", async () => {
    const tokens = jwt("HS256", { publicKey: undefined, privateKey: Buffer.alloc(32, 1) }, new SystemClock());
    const token = await tokens.issue(caller);
    assert.deepEqual(await tokens.verify(token), caller);
    assert.equal(await tokens.verify(`${token.slice(0, -8)}    ${token.slice(-8)}`), undefined);
  });
});
