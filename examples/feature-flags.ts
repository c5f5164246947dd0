// Keeps validated feature flags in memory, so that checking a flag never waits for the network.
import { createHash } from "node:crypto";
import { once } from "node:events";
import { connect, json } from "metastore-kv";

/** Validates a flag. A zod or valibot schema can take the place of this function. */
function parseFlag(value: unknown): { percent: number } {
  const percent = (value as { percent?: unknown } | null)?.percent;
  if (typeof percent === "number" && percent >= 0 && percent <= 100) return { percent };
  throw new Error("percent must be a number from 0 to 100");
}

await using client = connect();
await client.ready();
await using flags = await client.mirror("flags/", json(parseFlag));
// A flag that gets an invalid value keeps its last valid value.
flags.on("invalid", (error) => console.log(`ignored: ${error.message}`));

/** Returns true for the flag's percentage of users. A user keeps the feature when the percentage grows. */
function isEnabled(flag: string, user: string): boolean {
  const bucket = createHash("sha256").update(`${flag}/${user}`).digest().readUInt32BE() % 100;
  return bucket < (flags.get(flag)?.percent ?? 0);
}

function report(): void {
  const users = ["alice", "bob", "carol", "dave"].filter((user) => isEnabled("dark-mode", user));
  console.log(`dark-mode is on for: ${users.join(", ") || "no users"}`);
}

for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => flags.close());
flags.on("change", report);
report();
await once(flags.signal, "abort");
