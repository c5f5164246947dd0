import assert from "node:assert/strict";
import { compatibilityFlags } from "../../../../../src/server/config/flags/compatibility-flags.ts";
import type { FlagSpec } from "../../../../../src/server/config/flags/flag-spec.ts";
import { load, saying } from "../config-fixture.ts";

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

describe("Flags of etcd that are not served", () => {
  it("give their reason", () => {
    for (const flag of compatibilityFlags) assert.notEqual(flag.reason ?? "", "", flag.name);
  });

  it("warn when they are harmless, and stop the start when ignoring them would be a lie", () => {
    for (const flag of compatibilityFlags) {
      const flags = { [flag.name]: otherThanDefault(flag) };
      if (flag.support === "unsupported") {
        assert.throws(
          () => load({ flags }),
          saying(new RegExp(`^--${flag.name} is not supported`)),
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

  it("refuse what would keep data elsewhere than asked, or let a log fill the disk", () => {
    const refused = compatibilityFlags
      .filter(({ support }) => support === "unsupported")
      .map(({ name }) => name);
    for (const name of ["wal-dir", "memory-mlock", "enable-log-rotation"])
      assert.ok(refused.includes(name), name);
  });
});
