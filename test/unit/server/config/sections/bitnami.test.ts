import assert from "node:assert/strict";
import { inspect } from "node:util";
import { hashSync } from "bcryptjs";
import { load, usageError } from "../config-fixture.ts";

describe("The variables of Bitnami's image", () => {
  it("prefer the password file, without its final line break", async () => {
    const env = { ETCD_ROOT_PASSWORD: "other", ETCD_ROOT_PASSWORD_FILE: "secret" };
    const { rootPassword, warnings } = load({ env, files: { secret: "from a file\n" } });
    assert.equal(await rootPassword?.matches(hashSync("from a file", 4)), true);
    assert.deepEqual(warnings, []);
  });

  it("apply with a config file too, and leave no password in the configuration", () => {
    const env = { ETCD_ROOT_PASSWORD: "horse", ALLOW_NONE_AUTHENTICATION: "yes" };
    const config = load({ env, flags: { "config-file": "c" }, files: { c: "name: a" } });
    assert.equal(config.rootPassword?.source, "ETCD_ROOT_PASSWORD");
    assert.doesNotMatch(inspect(config, { depth: null }), /horse/);
  });

  it("have no effect with Bitnami's values for an open member", () => {
    const env = { ETCD_ROOT_PASSWORD: "", ALLOW_NONE_AUTHENTICATION: "yes", ETCD_START_FROM_SNAPSHOT: "no" };
    const { rootPassword, warnings } = load({ env });
    assert.deepEqual([rootPassword, warnings], [undefined, []]);
  });

  for (const [condition, env, message] of [
    ["the password file is missing", { ETCD_ROOT_PASSWORD_FILE: "missing" }, /cannot read the password/],
    ["the password file is empty", { ETCD_ROOT_PASSWORD_FILE: "empty" }, /too short/],
    ["the password variable is empty", { ETCD_ROOT_PASSWORD: "" }, /ETCD_ROOT_PASSWORD is set but empty/],
    ["the password has more than 72 bytes", { ETCD_ROOT_PASSWORD: "é".repeat(37) }, /too long/],
    [
      "the password is below the minimum",
      { ETCD_ROOT_PASSWORD: "a", METASTORE_PASSWORD_MIN_LENGTH: "2" },
      /too short/,
    ],
    ["a required password is missing", { ALLOW_NONE_AUTHENTICATION: "no" }, /root has no password/],
    ["they ask for a snapshot", { ETCD_START_FROM_SNAPSHOT: "yes" }, /not supported/],
    ["they ask for disaster recovery", { ETCD_DISASTER_RECOVERY: "yes" }, /not supported/],
  ] as const) {
    it(`stop the start if ${condition}`, () => {
      assert.throws(() => load({ env, files: { empty: "\n" } }), usageError(message));
    });
  }
});
