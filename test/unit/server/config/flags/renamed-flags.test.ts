import assert from "node:assert/strict";
import { serveFlags } from "../../../../../src/server/config/flags/flags.ts";
import { resolveValues } from "../../../../../src/server/config/parse/sources.ts";
import { load, usageError } from "../config-fixture.ts";

describe("The flags of etcd 3.5 and 3.6 that etcd 3.7 has removed", () => {
  const resolve = (flags: Record<string, string>, env: Record<string, string> = {}, file = "") =>
    resolveValues({ flags, env, readFile: () => file });

  it("set their replacements from the command line, the environment and the config file, with a warning", () => {
    const [name, current] = ["experimental-watch-progress-notify-interval", "watch-progress-notify-interval"];
    for (const { values, warnings } of [
      resolve({ [name]: "5s" }),
      resolve({}, { ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL: "5s" }),
      resolve({ "config-file": "etcd.yaml" }, {}, `${name}: 5s`),
    ]) {
      assert.equal(values.get(current)?.text, "5s");
      assert.match(warnings.join(), new RegExp(`is deprecated; use --${current} instead$`));
    }
    assert.equal(resolve({ [name]: "5s", [current]: "7s" }).values.get(current)?.text, "7s");
  });

  it("turn on the feature gates that have replaced them, unless --feature-gates turns them off", () => {
    const former = {
      "experimental-initial-corrupt-check": true,
      "experimental-compact-hash-check-enabled": true,
    };
    const checksOf = (flags: Record<string, string | boolean>) => load({ flags }).corruptionChecks;
    assert.deepEqual(checksOf(former), checksOf({ "feature-gates": "AllAlpha=true" }));
    assert.notDeepEqual(checksOf(former), checksOf({}));
    assert.deepEqual(
      checksOf({ ...former, "feature-gates": "CompactHashCheck=false" }),
      checksOf({ "feature-gates": "InitialCorruptCheck=true" }),
    );
  });

  it("are all accepted with the default value of their replacement", () => {
    const renamed = serveFlags
      .filter((flag) => flag.support !== "supported")
      .filter(({ replacement }) => replacement !== undefined);
    assert.equal(renamed.length, 24);
    for (const { name, replacement } of renamed) {
      const { default: fallback } = serveFlags.find((flag) => flag.name === replacement?.flag)!;
      load({ flags: { [name]: replacement?.gate === undefined ? fallback : "false" } });
    }
  });

  it("include --enable-v2, which is ignored, and the v2 proxy and discovery, which stop the start", () => {
    assert.match(
      load({ flags: { "enable-v2": true, proxy: "off" } }).warnings.join(),
      /^--enable-v2 has no effect/,
    );
    assert.throws(() => load({ flags: { proxy: "on" } }), usageError(/grpc-proxy/));
    assert.throws(
      () => load({ flags: { discovery: "https://example.com/1" } }),
      usageError(/--discovery-token/),
    );
  });
});
