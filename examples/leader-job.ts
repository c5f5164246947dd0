// Runs a periodic job in one process at a time. The other processes wait to take over.
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type Leadership } from "metastore-kv";

const [name = `worker-${process.pid}`] = process.argv.slice(2);

await using client = connect();
// Closing the client aborts the leader's signal, waits for `lead` to return, and then resigns.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => client.close());

/** Runs the job every second until the leadership is lost or the process stops. */
async function lead(leader: Leadership): Promise<void> {
  while (!leader.signal.aborted) {
    // The server applies this write only if this process is still the leader.
    await leader.put("demo/reports/latest", `written by ${name} at ${new Date().toISOString()}`);
    console.log(`${name} wrote the report`);
    await sleep(1_000, undefined, { signal: leader.signal });
  }
}

const election = client.election("demo/reporter");
const onRetry = (error: Error) => console.error(`${name} tries again: ${error.message}`);
await election.run(lead, { value: name, ttl: 5, onRetry });
