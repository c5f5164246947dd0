import assert from "node:assert/strict";
import { silentLogger } from "../../../../../../src/lib/logger.ts";
import { WatchPermissions } from "../../../../../../src/server/api/services/watch/watch-permissions.ts";
import { AuthStore, authChange } from "../../../../../../src/server/auth/index.ts";
import { TestClock } from "../../../../../support/harness/test-clock.ts";

describe("Rechecking the permissions of open watch streams", () => {
  it("reaches a stream within a second of a role change, even if 1,000 other streams are slow to check", async () => {
    const users = new AuthStore();
    const clock = new TestClock();
    const permissions = new WatchPermissions(users, clock, silentLogger);
    // The delay stands for the read barrier that an unknown token requires.
    for (let i = 0; i < 1_000; i++)
      permissions.add({ review: () => new Promise<void>((resolve) => clock.after(5, resolve)) });
    let isReviewed = false;
    permissions.add({
      review: async () => {
        isReviewed = true;
      },
    });
    users.apply(authChange("roleAdd", { role: "r" }));
    await clock.advanceInSteps(1_000, 5);
    assert.ok(isReviewed);
  });
});
