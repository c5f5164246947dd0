import assert from "node:assert/strict";
import { environmentNames } from "../../../../../src/server/config/flags/flag-spec.ts";
import { serveFlags } from "../../../../../src/server/config/flags/flags.ts";
import { resolveValues } from "../../../../../src/server/config/parse/sources.ts";
import { load, usageError } from "../config-fixture.ts";

const noFiles = (): string => {
  throw new Error("no files");
};

describe("resolveValues (sources of server settings)", () => {
  it("reads every flag from METASTORE_*, and etcd's flags also from ETCD_*, except for the CLI's METASTORE_CONFIG", () => {
    const env = { METASTORE_CONFIG: "contexts.yaml" };
    assert.deepEqual(resolveValues({ flags: {}, env, readFile: noFiles }), {
      values: new Map(),
      warnings: [],
    });
    for (const flag of serveFlags.filter(({ name }) => name !== "config")) {
      const suffix = flag.name.toUpperCase().replaceAll("-", "_");
      const expected =
        flag.family === "etcd" ? [`METASTORE_${suffix}`, `ETCD_${suffix}`] : [`METASTORE_${suffix}`];
      assert.deepEqual(environmentNames(flag), expected);
      if (flag.name === "config-file" || flag.support === "unsupported") continue;
      const text = flag.choices?.[0] ?? "0";
      for (const name of expected) {
        const { values } = resolveValues({ flags: {}, env: { [name]: text }, readFile: noFiles });
        assert.deepEqual(values.get(flag.name), { text, source: name });
      }
    }
  });

  it("gives command-line flags priority over METASTORE_* variables, and those priority over ETCD_* variables", () => {
    const env = { METASTORE_NAME: "b", ETCD_NAME: "c" };
    const both = load({ env });
    assert.equal(both.name, "b");
    assert.deepEqual(both.warnings, ["ETCD_NAME is shadowed by METASTORE_NAME and ignored"]);
    const all = load({ flags: { name: "a" }, env });
    assert.equal(all.name, "a");
    assert.equal(all.warnings.length, 2);
    assert.deepEqual(load({ flags: { name: "a" }, env: { ETCD_NAME: "a" } }).warnings, []);
  });

  it("treats an empty value as unset", () => {
    assert.equal(load({ flags: { name: "" }, env: { ETCD_NAME: "" } }).name, "default");
  });

  it("names the environment variable in an error about its value", () => {
    assert.throws(() => load({ env: { ETCD_SNAPSHOT_COUNT: "x" } }), usageError(/^ETCD_SNAPSHOT_COUNT: /));
  });

  it("warns about unknown ETCD_* variables, except those set by etcd or Kubernetes", () => {
    assert.deepEqual(load({ env: { ETCD_NAMEE: "x" } }).warnings, [
      "unrecognized environment variable ETCD_NAMEE",
    ]);
    const env = {
      ETCD_VERSION: "3",
      ETCD_UNSUPPORTED_ARCH: "arm64",
      ETCD_SERVICE_HOST: "10.0.0.1",
      ETCD_SERVICE_PORT_CLIENT: "2379",
      ETCD_PORT: "tcp://10.0.0.1:2379",
      ETCD_PORT_2379_TCP_ADDR: "10.0.0.1",
      ETCDCTL_API: "3",
      METASTORE_ENDPOINTS: "a:1",
    };
    assert.deepEqual(load({ env }).warnings, []);
  });

  it("ignores a METASTORE_PORT that comes from a Kubernetes service link", () => {
    const config = load({ env: { METASTORE_PORT: "tcp://10.0.0.1:2379" } });
    assert.equal(config.keyApiListener, undefined);
    assert.match(config.warnings.join(), /Kubernetes/);
    assert.equal(load({ env: { METASTORE_PORT: "9121" } }).keyApiListener?.port, 9121);
  });

  it("rejects unknown flags", () => {
    assert.throws(() => load({ flags: { nonsense: "1" } }), usageError(/unknown flag --nonsense/));
    assert.equal(load({ flags: { nonsense: undefined } }).name, "default");
  });

  describe("next to a config file", () => {
    const loadWith = (file: string, flags: Record<string, string>, env: Record<string, string> = {}) =>
      load({ flags: { "config-file": "c.yml", ...flags }, env, files: { "c.yml": file } });

    it("names all of etcd's flags and variables that the file overrides with another value or with the default", () => {
      const flags = { name: "other", "client-cert-auth": "true", "experimental-max-learners": "3" };
      const env = { ETCD_DATA_DIR: "/data", METASTORE_DISCOVERY_PASSWORD: "hunter2" };
      assert.throws(
        () => loadWith("name: from-file", flags, env),
        ({ message }: Error) => {
          assert.match(message, /^the config file c\.yml overrides /);
          for (const source of [...Object.keys(flags).map((name) => `--${name}`), ...Object.keys(env)])
            assert.ok(message.includes(source), source);
          return !message.includes("hunter2");
        },
      );
    });

    it("accepts the file's value in any notation, and the default of a flag that the file does not set", () => {
      const config = loadWith(
        "name: a\npre-vote: no\nwarning-apply-duration: 2000000000\nmax-txn-ops: 16\nlog-outputs: [stdout, stderr]",
        { name: "a", "pre-vote": "0", "warning-apply-duration": "2s", "log-outputs": "stdout,stderr" },
        { ETCD_MAX_TXN_OPS: "0x10", ETCD_INITIAL_CLUSTER_STATE: "new" },
      );
      assert.deepEqual([config.name, config.txnOpsMax, config.warnings], ["a", 16, []]);
    });

    it("applies MetaStore's own flags and variables", () => {
      const config = loadWith("port: 1\nstorage: rocksdb", { port: "9121" }, { METASTORE_STORAGE: "memory" });
      assert.deepEqual([config.keyApiListener?.port, config.engine], [9121, "memory"]);
    });

    it("warns about etcd's flags without an effect, and rejects the unsupported ones", () => {
      const { warnings } = loadWith("max-wals: 5", { "enable-pprof": "true" }, { ETCD_MAX_WALS: "7" });
      assert.match(warnings.join(), /ETCD_MAX_WALS has no effect.*--enable-pprof has no effect/);
      assert.throws(() => loadWith("", { proxy: "on" }), usageError(/--proxy is not supported/));
    });
  });

  it("takes the config file path from the environment, and fails if the file is missing", () => {
    assert.equal(load({ env: { ETCD_CONFIG_FILE: "c" }, files: { c: "name: x" } }).name, "x");
    assert.throws(
      () => load({ env: { METASTORE_CONFIG_FILE: "c" } }),
      usageError(/METASTORE_CONFIG_FILE: cannot read c/),
    );
  });
});
