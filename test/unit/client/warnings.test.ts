import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { MetaStoreClient, MetaStoreError, RetryOptions } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { warningsOf } from "../../support/harness/warnings.ts";
import { openClients } from "./fake-server.ts";

const endlessWaits: Record<string, (client: MetaStoreClient, options: RetryOptions) => unknown> = {
  watch: (client, options) => client.watch("a", options),
  follow: (client, options) => client.follow("a/", options).next(),
  mirror: (client, options) => client.mirror("a/", undefined, options),
  "election.run": (client, options) => client.election("a").run(assert.fail as () => void, options),
  campaign: (client, options) => client.election("a").campaign("", options),
  "election.observe": (client, options) => client.election("a").observe(options).next(),
  "leases.keepAlive": (client, options) => client.leases.keepAlive(1n, options),
};

describe("An operation that waits for an address that has never responded", () => {
  const open = openClients();
  let retryCount = 0;
  const countRetry = () => retryCount++;
  before(() => subscribe("metastore:retry", countRetry));
  after(() => unsubscribe("metastore:retry", countRetry));

  async function start(name: string, options: RetryOptions): Promise<void> {
    const client = open({ endpoints: `127.0.0.1:${await freePort()}`, maxRetryRounds: 1 });
    // Closing the client after the test rejects some of these.
    Promise.resolve(endlessWaits[name]!(client, options)).catch(() => undefined);
  }

  for (const name of Object.keys(endlessWaits)) {
    it(`causes a warning if it is ${name} without onRetry`, async () => {
      const warned = new Promise<Error>((resolve) => process.once("warning", resolve));
      await start(name, {});
      assert.match((await warned).message, new RegExp(`^${name} keeps trying, .*ECONNREFUSED`));
    });

    it(`calls onRetry instead if it is ${name}`, async () => {
      const errors: MetaStoreError[] = [];
      const warnings = await warningsOf(async () => {
        await start(name, { onRetry: (error) => errors.push(error) });
        await until(() => errors.length > 0);
      });
      assert.deepEqual([errors[0]?.reason, warnings], ["connectionRefused", []]);
    });
  }

  it("warns only once, however often it tries", async () => {
    const warnings = await warningsOf(async () => {
      retryCount = 0;
      await start("watch", {});
      await until(() => retryCount >= 3);
    });
    assert.equal(warnings.length, 1);
  });
});
