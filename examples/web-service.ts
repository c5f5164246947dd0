// A web service that loads its feature flags at startup, follows their changes, and shuts down gracefully.
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { connect, json } from "metastore-kv";

/** Validates a flag. A zod or valibot schema can take the place of this function. */
function parseFlag(value: unknown): { percent: number } {
  const percent = (value as { percent?: unknown } | null)?.percent;
  if (typeof percent === "number" && percent >= 0 && percent <= 100) return { percent };
  throw new Error("percent must be a number from 0 to 100");
}

// 1. Start up. A wrong address or an invalid flag fails here, before the service accepts requests.
await using client = connect();
await client.ready();
await using flags = await client.mirror("demo/flags/", json(parseFlag));
flags.on("change", ({ key }) => console.log(`${key} has changed`));
flags.on("invalid", (error) => console.log(`ignored: ${error.message}`)); // The last valid value stays.

// 2. Serve. The flags are in memory, so requests never wait for the cluster, even during an outage.
/** Returns true for the flag's percentage of users. A user keeps the feature when the percentage grows. */
function isEnabled(flag: string, user: string): boolean {
  const bucket = createHash("sha256").update(`${flag}/${user}`).digest().readUInt32BE() % 100;
  return bucket < (flags.get(flag)?.percent ?? 0);
}

const server = createServer((request, response) => {
  const user = request.url?.slice(1) ?? "";
  response.setHeader("Content-Type", "application/json");
  response.end(`${JSON.stringify({ darkMode: isEnabled("dark-mode", user) })}\n`);
});
await once(server.listen(Number(process.argv[2] ?? 8080), "127.0.0.1"), "listening");
const stopRequested = Promise.race([once(process, "SIGINT"), once(process, "SIGTERM")]);
console.log(`listening on port ${(server.address() as AddressInfo).port}`);

// 3. Shut down. Requests in flight finish first. `await using` then closes the mirror and the client.
await stopRequested;
console.log("shutting down");
await once(server.close(), "close");
