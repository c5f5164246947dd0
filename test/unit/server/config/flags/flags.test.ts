import assert from "node:assert/strict";
import { UsageError } from "../../../../../src/lib/errors.ts";
import { clusterFlags } from "../../../../../src/server/config/flags/cluster.ts";
import { isDefault } from "../../../../../src/server/config/flags/flag-spec.ts";
import { serveFlags } from "../../../../../src/server/config/flags/flags.ts";
import { limitFlags } from "../../../../../src/server/config/flags/limits.ts";
import { loggingFlags } from "../../../../../src/server/config/flags/logging.ts";
import { memberFlags } from "../../../../../src/server/config/flags/member.ts";
import { securityFlags } from "../../../../../src/server/config/flags/security.ts";
import { tlsFlags } from "../../../../../src/server/config/flags/tls.ts";
import { load } from "../config-fixture.ts";

describe('The flag table of "metastore serve"', () => {
  it("defines each flag name only once", () => {
    const names = serveFlags.map(({ name }) => name);
    assert.deepEqual(
      names.filter((name, i) => names.indexOf(name) !== i),
      [],
    );
  });

  it("loses no entry because another file uses the same key", () => {
    for (const table of [memberFlags, clusterFlags, limitFlags, tlsFlags, securityFlags, loggingFlags])
      for (const [key, flag] of Object.entries(table)) assert.ok(serveFlags.includes(flag), key);
  });

  it("includes MetaStore's own flags, such as --port, and the flags that etcd's test suites pass to every server", () => {
    const names = new Set(serveFlags.map(({ name }) => name));
    for (const name of [
      "id",
      "cluster",
      "port",
      "grpc-addr",
      "storage",
      "data-dir",
      "join",
      "name",
      "snapshot-count",
      "listen-peer-urls",
      "listen-client-urls",
      "initial-advertise-peer-urls",
      "initial-cluster",
      "initial-cluster-state",
      "initial-cluster-token",
      "advertise-client-urls",
    ]) {
      assert.ok(names.has(name), name);
    }
  });

  it("gives every flag a description and a default that parses as its type", () => {
    for (const flag of serveFlags) {
      if (flag.support === "supported") assert.match(flag.help, /\.$/, flag.name);
      const value = { text: flag.default, source: `--${flag.name}` };
      if (flag.default !== "") assert.equal(isDefault(value, flag), true, flag.name);
      if (flag.type === "choice") assert.ok(flag.choices?.includes(flag.default), flag.name);
    }
  });

  it("never yields a negative or infinite setting if a numeric flag has an extreme value (config-bounds)", () => {
    const numbersIn = (value: unknown): unknown[] =>
      typeof value === "object" && value !== null ? Object.values(value).flatMap(numbersIn) : [value];
    for (const { name, type } of serveFlags.filter((flag) => ["integer", "duration"].includes(flag.type)))
      for (const text of ["-1", "0", "9223372036854775807", "NaN", "1e99"]) {
        const flags = { [name]: type === "duration" ? `${text}s` : text };
        try {
          const odd = numbersIn({
            ...load({ flags }),
            settings: "excluded: the raw values for the log",
          }).filter((each) => typeof each === "number" && !(each >= 0 && each <= Number.MAX_SAFE_INTEGER));
          assert.deepEqual(odd, [], `--${name}=${text}`);
        } catch (error) {
          if (!(error instanceof UsageError)) throw error;
        }
      }
  });

  it("limits concurrent streams per connection by default (max-concurrent-streams)", () => {
    assert.equal(load().concurrentStreamsMax, 65_536);
  });

  it("causes no warning if ordinary flags are explicitly set to their default values", () => {
    const flags = Object.fromEntries(
      serveFlags
        .filter(
          ({ support, name }) => support !== "legacy" && name !== "grpc-addr" && name !== "initial-cluster",
        )
        .filter((flag) => flag.default !== "")
        .map((flag) => [flag.name, flag.default]),
    );
    assert.deepEqual(load({ flags }).warnings, []);
  });
});
