import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { WatchPermissions } from "../../../../../../src/server/api/services/watch/watch-permissions.ts";
import { AuthStore, authChange } from "../../../../../../src/server/auth/index.ts";
import { until } from "../../fake-call.ts";

describe("WatchPermissions", () => {
  it("rechecks a watch stream's permissions within a second of an auth change, even behind a thousand slow checks of other streams", async () => {
    const users = new AuthStore();
    const permissions = new WatchPermissions(users, new SystemClock());
    // The delay stands for the read barrier that an unknown token requires.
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
