/** Checks how `atomic()` explains its failures, against a scripted server. */

import assert from "node:assert/strict";
import { json, type MetaStoreError, type Transaction } from "../../../../src/client/index.ts";
import { errorTable, grpcCode } from "../../../../src/lib/errors.ts";
import { until } from "../../../support/harness/polling.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { openClients, Rejection, startFakeServer } from "../fake-server.ts";

describe("The error of a transaction", () => {
  const open = openClients();

  it("has the last failure as its cause after a timeout, and does not blame contention", async () => {
    let reads = 0;
    const range = () => {
      if (++reads > 1) return new Promise<Buffer>(() => undefined);
      throw new Rejection(grpcCode.unavailable, "out of order");
    };
    const { endpoint } = await startFakeServer({ unary: { "KV/Range": range } });
    const clock = new TestClock();
    const client = open({ endpoints: endpoint, timeoutMs: 6_000_000 }, clock);
    const failure = client.atomic((tx) => tx.get("a"), { timeoutMs: 600_000 }).catch((error) => error);
    await until(() => {
      clock.advance(20);
      return reads > 1;
    });
    clock.advance(600_000);
    const { code, message, cause } = (await failure) as MetaStoreError;
    assert.deepEqual([code, (cause as MetaStoreError).code], ["DEADLINE_EXCEEDED", "UNAVAILABLE"]);
    assert.doesNotMatch(message, /contention/);
  });

  it("is the server's rejection if a put is denied, because a put makes no read", async () => {
    const deny = () => {
      throw new Rejection(errorTable.permissionDenied.grpc, errorTable.permissionDenied.text);
    };
    const { endpoint } = await startFakeServer({ unary: { "KV/Txn": deny } });
    const client = open({ endpoints: endpoint, timeoutMs: 60_000 });
    const view = client.view(
      "",
      json((seconds) => Number(seconds) * 1000),
    );
    for (const put of [(tx: Transaction) => tx.put("a", ""), (tx: Transaction) => tx.view(view).put("a", 1)])
      await assert.rejects(client.atomic(put), { etcdCode: "permissionDenied" });
  });
});
