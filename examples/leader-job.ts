// Runs a periodic job in one process at a time. The other processes wait to take over.
import { setTimeout as sleep } from "node:timers/promises";
import { connect, MetaStoreError } from "metastore-kv";

const [name = `worker-${process.pid}`] = process.argv.slice(2);

await using client = connect();
await client.ready();
const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());

/** Waits to be elected, and then runs the job every second until the leadership is lost or the process stops. */
async function lead(): Promise<void> {
  console.log(`${name} is a candidate`);
  await using seat = await client.election("reporter").campaign(name, { ttl: 5, signal: stop.signal });
  while (!seat.signal.aborted && !stop.signal.aborted) {
    // The server applies this write only if this process is still the leader.
    await seat.put("reports/latest", `written by ${name} at ${new Date().toISOString()}`);
    console.log(`${name} wrote the report`);
    await sleep(1_000);
  }
}

while (!stop.signal.aborted) {
  try {
    await lead();
  } catch (error) {
    if (!(error instanceof MetaStoreError)) throw error;
    if (stop.signal.aborted) break;
    // The leadership was lost during a write, or the cluster is unavailable.
    console.error(error.message);
    await sleep(1_000);
  }
}
