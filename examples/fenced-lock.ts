// Shows that a former holder of a lock can overwrite its successor's work neither in the store nor elsewhere.
import { connect, LockLostError } from "metastore-kv";

/** Stands for another system, such as a database. It rejects a token that is older than one that it has seen. */
class Archive {
  content = "";
  #highestToken = 0;

  write(content: string, token: number): boolean {
    if (token < this.#highestToken) return false;
    this.#highestToken = token;
    this.content = content;
    return true;
  }
}

await using client = connect();
const archive = new Archive();

// The first worker takes the lock and then stalls until its lease expires. Revoking the lease has the same effect.
await using lease = await client.lease({ ttl: 10 });
await using first = await client.lock("demo/invoicing", { lease });
await client.leases.revoke(lease.id);

// The second worker acquires the lock, with a higher fencing token, and does the work.
await using second = await client.lock("demo/invoicing", { waitMs: 5_000 });
await second.put("demo/invoices/7", "from the second worker");
archive.write("from the second worker", second.token);

// The first worker continues without checking `first.signal`.
try {
  await first.put("demo/invoices/7", "from the first worker");
} catch (error) {
  if (!(error instanceof LockLostError)) throw error;
  console.log("the store rejected the first worker");
}
if (!archive.write("from the first worker", first.token))
  console.log("the archive rejected the first worker");

console.log("store:", (await client.get("demo/invoices/7"))?.string());
console.log("archive:", archive.content);
