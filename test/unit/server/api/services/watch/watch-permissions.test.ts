import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { SystemClock } from "../../../../../../src/lib/clock.ts";
import { silentLogger } from "../../../../../../src/lib/logger.ts";
import { WatchPermissions } from "../../../../../../src/server/api/services/watch/watch-permissions.ts";
import { AuthStore, authChange } from "../../../../../../src/server/auth/index.ts";
import { until } from "../../../../../support/harness/polling.ts";

describe("Rechecking the permissions of open watch streams", () => {
  it("reaches a stream within a second of a role change, even if 1,000 other streams are slow to check", async () => {
    const users = new AuthStore();
    const permissions = new WatchPermissions(users, new SystemClock(), silentLogger);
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
