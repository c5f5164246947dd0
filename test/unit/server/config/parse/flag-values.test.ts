import assert from "node:assert/strict";
import { FlagValues, flags } from "../../../../../src/server/config/index.ts";

describe("FlagValues", () => {
  const valuesOf = (given: Record<string, string>) =>
    new FlagValues({ flags: given, env: { ETCD_NAME: "n" }, readFile: () => "" });

  it("returns the default for a flag that is not set", () => {
    const values = valuesOf({});
    assert.deepEqual([values.get(flags.name), values.isSet(flags.name)], ["n", true]);
    assert.deepEqual([values.get(flags.engine), values.isSet(flags.engine)], ["memory", false]);
  });

  it("returns each setting under the key of its entry, and does not parse the inputs of rules", () => {
    const settings = valuesOf({ "max-learners": "3", "discovery-dial-timeout": "soon" }).settings();
    assert.equal(settings.learnersMax, 3);
    assert.equal("discoveryDialTimeoutMs" in settings, false);
  });

  it("lists flag values for the log, including defaults, but omits the ignored flag --max-wals and the --discovery-user credentials", () => {
    const shown = valuesOf({
      "v2-deprecation": "gone",
      "max-wals": "7",
      "discovery-user": "name:password",
    }).toLogFields();
    assert.equal(shown["name"], "n");
    assert.equal(shown["snapshot-count"], 10_000);
    assert.equal(shown["pre-vote"], true);
    assert.deepEqual(shown["listen-client-urls"], ["http://localhost:2379"]);
    assert.equal(shown["v2-deprecation"], "write-only");
    for (const name of ["max-wals", "cert-file", "discovery-user"])
      assert.equal(shown[name], undefined, name);
  });
});
