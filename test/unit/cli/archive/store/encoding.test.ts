import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import {
  collect,
  createKeyFile,
  decodeObject,
  type Encryption,
  encodeObject,
  encodeStream,
  encryptionOf,
  generateKeyPair,
  identitiesOf,
  type KeyPair,
} from "../../../../../src/cli/archive/store/index.ts";
import { missing } from "../../../../support/harness/facilities.ts";
import { findProgram } from "../../../../support/harness/programs.ts";
import { skipIf } from "../../../../support/harness/skip.ts";

describe("The encoding of objects, and its keys", () => {
  const plaintext: Encryption = { kind: "plaintext" };
  /** Content that does not compress, and fills more than three of age's chunks. */
  const content = randomBytes(200_000);
  let key: KeyPair;
  let other: KeyPair;
  let age: Encryption;
  let folder: string;
  before(async () => {
    [key, other] = [await generateKeyPair(), await generateKeyPair()];
    age = await encryptionOf({ "encrypt-to": [key.recipient] });
    folder = mkdtempSync(join(tmpdir(), "metastore-keys-"));
  });
  after(() => rmSync(folder, { recursive: true }));
  const decode = (source: Uint8Array | AsyncIterable<Uint8Array>, keys: KeyPair[], sizeBytesMax = 1 << 20) =>
    decodeObject(source, {
      name: "the/object",
      identities: keys.map(({ identity }) => identity),
      sizeBytesMax,
    });
  const corrupt = { name: "StorageFailure", message: /^the\/object is corrupt or truncated/ };

  it("lets each of several recipients decrypt, and hides the content", async () => {
    const both = await encryptionOf({ "encrypt-to": [key.recipient, other.recipient] });
    const object = await encodeObject(content, both);
    assert.ok((await encodeObject(content, plaintext)).includes(content.subarray(100, 116)));
    assert.ok(!object.includes(content.subarray(100, 116)));
    for (const each of [key, other]) assert.ok(content.equals(await decode(object, [each])));
    assert.equal((await decode(await encodeObject(Buffer.alloc(0), both), [key])).length, 0);
  });

  it("distinguishes a missing key from a wrong one", async () => {
    const object = await encodeObject(content, age);
    await assert.rejects(decode(object, []), { message: "the/object is encrypted", hint: /--identity/ });
    await assert.rejects(decode(object, [other]), new RegExp(`key is wrong.*${other.recipient}`));
  });

  it("rejects a plaintext object if there is an identity", async () => {
    await assert.rejects(decode(await encodeObject(content, plaintext), [key]), /is not encrypted/);
  });

  it("rejects an object that is truncated, changed or extended", async () => {
    for (const [encryption, keys] of [
      [age, [key]],
      [plaintext, []],
    ] as [Encryption, KeyPair[]][]) {
      const object = await encodeObject(content, encryption);
      // An age header for one recipient and the nonce take 184 bytes, and a chunk takes 65,552.
      for (const length of [0, 1, 30, 168, 184, 184 + 65_552, 184 + 3 * 65_552, object.length - 1])
        await assert.rejects(decode(object.subarray(0, length), keys), corrupt, `cut at ${length}`);
      for (const extra of [0, 1])
        await assert.rejects(decode(Buffer.concat([object, Buffer.alloc(8, extra)]), keys), corrupt);
      object[150_000]! ^= 1;
      await assert.rejects(decode(object, keys), corrupt);
    }
  });

  it("stops reading once the content or the age header exceeds its limit", async () => {
    async function* endless(start: string, block: Buffer): AsyncGenerator<Uint8Array> {
      for (yield Buffer.from(start); ;) yield block;
    }
    assert.equal((await decode(gzipSync(Buffer.alloc(100)), [], 100)).length, 100);
    await assert.rejects(decode(endless("", gzipSync(content)), [], 300_000), /larger than 300000 bytes/);
    await assert.rejects(
      decode(endless("age-encryption.org/v1\n", Buffer.alloc(9_999, "a")), [key]),
      /header has no end/,
    );
  });

  it("passes on an error of the source, instead of ending early or reporting corruption", async () => {
    const error = new Error("connection lost");
    async function* failing(bytes: Buffer): AsyncGenerator<Uint8Array> {
      yield bytes.subarray(0, 190_000);
      throw error;
    }
    for (const encryption of [age, plaintext]) {
      await assert.rejects(collect(encodeStream(failing(content), encryption)), (thrown) => thrown === error);
      const object = await encodeObject(content, encryption);
      await assert.rejects(
        decode(failing(object), encryption === age ? [key] : []),
        (thrown) => thrown === error,
      );
    }
  });

  it("requires exactly one of --encrypt-to and --plaintext", async () => {
    for (const flags of [{}, { "encrypt-to": [] }])
      await assert.rejects(encryptionOf(flags), /no encryption was chosen/);
    await assert.rejects(
      encryptionOf({ "encrypt-to": [key.recipient], plaintext: true }),
      /cannot be combined/,
    );
    for (const value of ["", key.recipient.slice(0, -1)])
      await assert.rejects(encryptionOf({ "encrypt-to": [value] }), /not a valid age public key/);
  });

  it("rejects a misplaced or damaged secret key without showing it", async () => {
    const path = join(folder, "damaged.txt");
    writeFileSync(path, `# comment\n${key.identity.slice(0, -1)}\n`);
    for (const [attempt, message] of [
      [() => encryptionOf({ "encrypt-to": [key.recipient, key.identity] }), /was given a secret key/],
      [() => encryptionOf({ "encrypt-to": [key.identity.slice(4)] }), /not a valid/],
      [() => identitiesOf({ identity: [key.identity] }), /secret key instead of a file/],
      [() => identitiesOf({ identity: [path] }), /line 2 of/],
    ] as const) {
      await assert.rejects(attempt, (error: Error & { hint: string }) => {
        assert.match(error.message, message);
        return !(error.message + error.hint).toUpperCase().includes(key.identity.slice(20, 40));
      });
    }
  });

  it("names the kind of an identity file that only the age command can use", async () => {
    for (const [contents, message] of [
      ["-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXktdjE=\n", /is an SSH key/],
      [await encodeObject(Buffer.from(key.identity), age), /is itself encrypted/],
    ] as const) {
      writeFileSync(join(folder, "foreign"), contents);
      await assert.rejects(identitiesOf({ identity: [join(folder, "foreign")] }), {
        message,
        hint: /age -d/,
      });
    }
  });

  it("rejects an identity file without a key, which would otherwise allow plaintext", async () => {
    writeFileSync(join(folder, "empty.txt"), "# comment\n");
    await assert.rejects(identitiesOf({ identity: [join(folder, "empty.txt")] }), /contains no secret key/);
  });

  it("creates a private key file, and never replaces one", async function () {
    skipIf(this, missing.fileModes);
    const path = join(folder, "key.txt");
    const recipient = await createKeyFile(path);
    await assert.rejects(createKeyFile(path), /already exists/);
    assert.ok(readFileSync(path, "utf8").includes(recipient));
    assert.equal(statSync(path).mode & 0o777, 0o600);
  });

  it("exchanges keys and objects with the age command", async function () {
    skipIf(this, !findProgram("age-keygen") && "age is not installed");
    const [ours, theirs] = [join(folder, "ours.txt"), join(folder, "theirs.txt")];
    await createKeyFile(ours);
    execFileSync("age-keygen", ["-o", theirs], { stdio: "ignore" });
    for (const path of [ours, theirs]) {
      const recipient = execFileSync("age-keygen", ["-y", path], { encoding: "utf8" });
      const input = await encodeObject(content, await encryptionOf({ "encrypt-to": [recipient] }));
      assert.ok(content.equals(gunzipSync(execFileSync("age", ["-d", "-i", path], { input }))));
      const options = {
        name: "o",
        identities: await identitiesOf({ identity: [path] }),
        sizeBytesMax: 1 << 20,
      };
      const text = Buffer.from(content.toString("hex"));
      for (const inner of [text, gzipSync(text)]) {
        const encrypt = (...flags: string[]) =>
          execFileSync("age", ["-r", recipient.trim(), ...flags], { input: inner });
        assert.ok(text.equals(await decodeObject(encrypt(), options)));
        await assert.rejects(decodeObject(encrypt("-a"), options), /ASCII armor/);
      }
    }
  });
});
