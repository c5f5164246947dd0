/** Checks that all methods named `put` treat the lease of a key alike, and that `update` keeps it. */

import assert from "node:assert/strict";
import { type Lock, type Namespace, op, type PutLeaseOptions, text } from "../../../src/client/index.ts";
import { forEachServer } from "./servers.ts";

interface Writers {
  readonly client: Namespace;
  readonly lock: Lock;
}

const view = (client: Namespace) => client.view("keys/", text);
const key = "keys/a";

const puts: Record<string, (writers: Writers, value: string, options: PutLeaseOptions) => Promise<unknown>> =
  {
    "client.put": ({ client }, ...rest) => client.put(key, ...rest),
    "kv.put": ({ client }, ...rest) => client.kv.put(key, ...rest),
    "op.put": ({ client }, ...rest) => client.txn({ then: [op.put(key, ...rest)] }),
    "view.put": ({ client }, ...rest) => view(client).put("a", ...rest),
    "lock.put": ({ lock }, ...rest) => lock.put(key, ...rest),
    "lock.view().put": ({ client, lock }, ...rest) => lock.view(view(client)).put("a", ...rest),
    "tx.put": ({ client }, ...rest) => client.atomic((tx) => tx.put(key, ...rest)),
    "tx.put after tx.get": ({ client }, ...rest) =>
      client.atomic((tx) => tx.get(key).then(() => tx.put(key, ...rest))),
    "tx.view().put": ({ client }, ...rest) => client.atomic((tx) => tx.view(view(client)).put("a", ...rest)),
  };

forEachServer("The lease of a key that the client writes", (server) => {
  for (const [name, put] of Object.entries(puts)) {
    it(`${name} replaces the lease unless keepLease is set, which does not bring back an expired key`, async () => {
      const client = server.connect();
      const [lease, lock] = await Promise.all([client.lease({ ttl: 600 }), client.lock("job", { ttl: 600 })]);
      const steps: [value: string, options: PutLeaseOptions, expected: bigint][] = [
        ["object", { lease }, lease.id],
        ["kept", { keepLease: true }, lease.id],
        ["plain", {}, 0n],
        ["kept without a lease", { keepLease: true }, 0n],
        ["id", { lease: lease.id }, lease.id],
      ];
      for (const [value, options, expected] of steps) {
        await put({ client, lock }, value, options);
        const kv = await client.get(key);
        assert.deepEqual([kv?.string(), kv?.lease], [value, expected]);
      }
      await lease.revoke();
      await assert.rejects(put({ client, lock }, "late", { keepLease: true }), { name: "NotFoundError" });
      assert.equal(await client.get(key), undefined);
    });
  }

  it("update keeps the lease, also in a transaction and under a lock", async () => {
    const client = server.connect();
    const [lease, lock] = await Promise.all([client.lease({ ttl: 600 }), client.lock("job", { ttl: 600 })]);
    const append = (value: string) => `${value}+`;
    await client.put(key, "", { lease });
    await view(client).update("a", append);
    await lock.view(view(client)).update("a", append);
    await client.atomic((tx) => tx.view(view(client)).update("a", append));
    const kv = await client.get(key);
    assert.deepEqual([kv?.string(), kv?.lease], ["+++", lease.id]);
  });
});
