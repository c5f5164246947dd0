// Registers this process as an instance of a service, and reports the instances that come and go.
import { connect, json } from "metastore-kv";

/** Validates a registration. A zod or valibot schema can take the place of this function. */
function parseInstance(value: unknown): { url: string } {
  const url = (value as { url?: unknown } | null)?.url;
  if (typeof url === "string") return { url };
  throw new Error("url must be a string");
}

const [name = `api-${process.pid}`, url = "http://127.0.0.1:8080"] = process.argv.slice(2);

await using client = connect();
// Closing the client removes the registration and ends the loop below.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => client.close());

// If this process crashes, the registration expires after 5 seconds.
await using session = client.session({ ttl: 5 });
session.on("lost", () => console.log("lost the registration"));
session.on("restored", () => console.log("restored the registration"));
await session.register(`demo/services/api/${name}`, JSON.stringify({ url }));

const instances = client.view("demo/services/api/", json(parseInstance));
for await (const change of instances.follow({ onInvalid: (error) => console.error(error.message) })) {
  if (change.type === "put") console.log(`${change.key} is at ${change.value.url}`);
  if (change.type === "delete") console.log(`${change.key} is gone`);
}
