import assert from "node:assert/strict";
import { compatibilityFlags } from "../../../../../src/server/config/flags/compatibility-flags.ts";
import type { FlagSpec } from "../../../../../src/server/config/flags/flag-spec.ts";
import { load, usageError } from "../config-fixture.ts";

function otherThanDefault(flag: FlagSpec): string {
  switch (flag.type) {
    case "boolean":
      return flag.default === "true" ? "false" : "true";
    case "integer":
      return String(Number(flag.default) + 1);
    case "duration":
      return "17s";
    case "choice":
      return flag.choices?.find((each) => each !== flag.default) ?? "";
    default:
      return "something";
  }
}

describe("Flags that the server accepts only for compatibility with etcd", () => {
  it("each have a stated reason for not being implemented", () => {
    for (const flag of compatibilityFlags) assert.notEqual(flag.reason, "", flag.name);
  });

  it("cause a warning when set to a non-default value, or an error if the flag cannot safely be ignored", () => {
    for (const flag of compatibilityFlags) {
      const flags = { [flag.name]: otherThanDefault(flag) };
      if (flag.support === "unsupported") {
        assert.throws(
          () => load({ flags }),
          usageError(new RegExp(`^--${flag.name} is not supported`)),
          flag.name,
        );
      } else {
        const { warnings } = load({ flags });
        assert.equal(warnings.length, 1, flag.name);
        assert.match(
          warnings[0]!,
          new RegExp(`^--${flag.name} (?:has no effect: |is ignored: |is deprecated )`),
        );
      }
    }
  });

  it("mark only log rotation, v2 discovery and the v2 proxy as unsupported", () => {
    const unsupported = compatibilityFlags.filter(({ support }) => support === "unsupported");
    assert.deepEqual(
      unsupported.map(({ name }) => name),
      ["enable-log-rotation", "discovery", "proxy"],
    );
  });
});
