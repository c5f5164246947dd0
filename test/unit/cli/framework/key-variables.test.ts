import assert from "node:assert/strict";
import { assertEndsWithSlash, KeyVariables } from "../../../../src/cli/framework/key-variables.ts";

const newVariables = () => new KeyVariables(Buffer.from("app/"));
const add = (name: string, value: string | Buffer, variables = newVariables()) =>
  variables.add(Buffer.from(`app/${name}`), Buffer.from(value));

function assertRejected(name: string, value: string | Buffer, reason: RegExp, variables?: KeyVariables) {
  assert.throws(
    () => add(name, value, variables),
    (error: Error & { hint: string }) => {
      assert.ok(error.message.includes(`"app/${name}"`), error.message);
      assert.match(error.message, reason);
      assert.doesNotMatch(error.message + error.hint, /hunter2/);
      return true;
    },
  );
}

describe("KeyVariables", () => {
  it("names a variable in upper case, with an underscore for each punctuation mark", () => {
    const names = { "db/host": "DB_HOST", "dark-mode": "DARK_MODE", "a.b c": "A_B_C", S3_URL: "S3_URL" };
    for (const [key, name] of Object.entries(names)) assert.equal(add(key, "").name, name);
  });

  it("keeps a value as it is", () => {
    for (const value of ["", "\ufeffé\r\n", "$(id) `id` 'a' \"b\" \\n"])
      assert.equal(add("a", value).value, value);
  });

  it("rejects the names that choose code or a cluster, but not similar ones", () => {
    for (const name of ["path", "ld/preload", "dyld-x", "bash/env", "Node.Options", "metastore/endpoints"])
      assertRejected(name, "hunter2", /may not set/);
    for (const name of ["db/path", "paths", "ldap/url", "node/env", "metastore"]) assert.ok(add(name, "a"));
  });

  it("rejects a name that a shell cannot use", () => {
    assertRejected("2fa", "hunter2", /2FA starts with a digit/);
    assertRejected("größe", "hunter2", /not printable ASCII/);
    for (const name of ["", "-"]) assertRejected(name, "hunter2", /no letter or digit/);
  });

  it("names both keys if they get one name", () => {
    const variables = newVariables();
    add("db-host", "hunter2", variables);
    assertRejected("db/host", "hunter2", /"app\/db-host" also becomes DB_HOST/, variables);
  });

  it("rejects a value that the kernel or Node cannot pass on", () => {
    assertRejected("a", "hunter2\0", /NUL/);
    assertRejected("a", Buffer.from("hunter2\xff", "latin1"), /UTF-8/);
    const longest = "hunter2".padEnd(128 * 1024 - "A=\0".length);
    assert.equal(add("a", longest).value, longest);
    assertRejected("a", `${longest}x`, /128 KiB/);
  });
});

describe("assertEndsWithSlash", () => {
  it("rejects a prefix without a last slash, including an empty one", () => {
    assertEndsWithSlash(Buffer.from("app/"));
    for (const prefix of ["app", ""]) assert.throws(() => assertEndsWithSlash(Buffer.from(prefix)), /slash/);
  });
});
