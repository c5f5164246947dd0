import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { WatchPermissions } from "../../../../../../src/server/api/services/watch/watch-permissions.ts";
import { AuthStore, authChange } from "../../../../../../src/server/auth/index.ts";
import { until } from "../../fake-call.ts";

describe("Watches whose permissions may have changed", () => {
  it("are looked at within a second, however many callers have to be asked for first", async () => {
    const users = new AuthStore();
    const permissions = new WatchPermissions(users, new SystemClock());
    // A token that this member does not know takes a read barrier.
    for (let i = 0; i < 1_000; i++) permissions.add({ review: () => delay(5) });
    let isReviewed = false;
    permissions.add({
      review: async () => {
        isReviewed = true;
      },
    });
    const startMs = performance.now();
    users.apply(authChange("roleAdd", { role: "r" }));
    await until(() => isReviewed);
    assert.ok(performance.now() - startMs < 1_000, `${performance.now() - startMs} ms`);
  });
});
