import assert from "node:assert/strict";
import { Settings } from "../../../../../src/server/config/parse/settings.ts";
import { usageError } from "../config-fixture.ts";

describe("The parsed server flags (Settings)", () => {
  const settings = new Settings(new Map([["name", { text: "n", source: "ETCD_NAME" }]]));

  it("returns the default for a flag that is not set", () => {
    assert.equal(settings.text("name"), "n");
    assert.equal(settings.isSet("name"), true);
    assert.equal(settings.isSet("data-dir"), false);
    assert.equal(settings.integer("heartbeat-interval", { min: 1, max: 1_000 }), 100);
    assert.equal(settings.durationMs("grpc-keepalive-timeout"), 20_000);
    assert.equal(settings.boolean("client-cert-auth"), false);
    assert.deepEqual(settings.list("cors"), ["*"]);
    assert.equal(settings.choice("storage"), "memory");
  });

  it("lists flag values for the log, including defaults, but omits the ignored flag --max-wals and the --discovery-user credentials", () => {
    const given = new Map([
      ["name", { text: "n", source: "ETCD_NAME" }],
      ["v2-deprecation", { text: "gone", source: "--v2-deprecation" }],
      ["max-wals", { text: "7", source: "--max-wals" }],
      ["discovery-user", { text: "name:password", source: "--discovery-user" }],
    ]);
    const shown = new Settings(given).toLogFields();
    assert.equal(shown["name"], "n");
    assert.equal(shown["snapshot-count"], 10_000);
    assert.equal(shown["pre-vote"], true);
    assert.deepEqual(shown["listen-client-urls"], ["http://localhost:2379"]);
    assert.equal(shown["v2-deprecation"], "write-only");
    for (const name of ["max-wals", "cert-file", "discovery-user"])
      assert.equal(shown[name], undefined, name);
  });

  it("throws if asked for the value of a flag that does not exist", () => {
    assert.throws(() => settings.text("nonsense"), usageError(/unknown flag/));
  });
});
