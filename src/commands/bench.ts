/** Implements `metastore bench`, which measures the throughput and latency of puts, gets or watches. */

import { once } from "node:events";
import { createHistogram, type Histogram } from "node:perf_hooks";
import { setImmediate as nextLoopIteration, setTimeout as sleep } from "node:timers/promises";
import { Args, Flags } from "@oclif/core";
import {
  CommandError,
  ConnectedCommand,
  exitCode,
  keyText,
  noteFlag,
  parseDuration,
  parseSize,
  prefixFlag,
  wholeNumberFlag,
} from "../cli/framework/index.ts";
import { ProgressLine } from "../cli/framework/terminal/progress.ts";
import type { Namespace } from "../client/index.ts";
import { UsageError } from "../lib/errors.ts";
import { secretBytes } from "../lib/secure-random.ts";
import { countText } from "../lib/text/format.ts";

const LEASE_TTL_SECONDS = 30;
const CLIENTS_MAX = 10_000;
/**
 * Upper limit on `--clients` times `--value-size`, in bytes. It bounds the benchmark's memory, because each client
 * has one value in flight.
 */
const VALUES_BYTES_MAX = 256 * 1024 * 1024;

const workloads = ["put", "get", "watch"] as const;

interface Setup {
  /** A view of the store that is limited to the key prefix under which `bench` writes its keys. */
  readonly store: Namespace;
  /** Every key is attached to this lease, so that the keys are deleted when it ends. */
  readonly lease: bigint;
  readonly clients: number;
  readonly valueBytes: number;
  readonly timeoutMs: number;
}

/**
 * Sets up a benchmark: writes one key for each client, and returns a function that sends one measured
 * request. Invalid settings, such as a value that is too large, therefore fail here and not once per request.
 */
async function prepare(workload: (typeof workloads)[number], setup: Setup): Promise<Request> {
  const { store, lease, clients, timeoutMs } = setup;
  const value = secretBytes(setup.valueBytes);
  const put = (client: number) => store.kv.put(String(client), value, { lease });
  await Promise.all(Array.from({ length: clients }, (_, client) => put(client)));
  if (workload === "put") return put;
  if (workload === "get") {
    return async (client) => {
      if ((await store.get(String(client))) === undefined) throw new Error("the key no longer exists");
    };
  }
  const waits = await Promise.all(
    Array.from({ length: clients }, (_, client) => watchKey(store, String(client), timeoutMs)),
  );
  return async (client) => waits[client]!((await put(client)).header.revision);
}

/** Watches a key, and returns a function that waits until the event of a revision has arrived. */
async function watchKey(store: Namespace, key: string, timeoutMs: number) {
  const watcher = store.watch(key);
  let seen = 0;
  let failure: Error | undefined;
  watcher.on("event", ({ revision }) => {
    seen = revision;
  });
  watcher.on("error", (error) => {
    failure = error;
  });
  await watcher.created;
  return async (revision: number): Promise<void> => {
    if (seen >= revision) return;
    const signal = AbortSignal.timeout(Math.ceil(timeoutMs));
    while (seen < revision) {
      if (failure) throw failure;
      await once(watcher as never, "event", { signal }).catch((error) => {
        throw signal.aborted ? new Error(`the watch event did not arrive within ${timeoutMs} ms`) : error;
      });
    }
  };
}

export default class Bench extends ConnectedCommand {
  static override summary = "Measure the throughput and latency of a cluster.";
  static override description =
    `Each client has one key and one request in flight, and all clients share a connection. put overwrites the key, and get reads it with a linearizable read. watch overwrites the key, and measures the time until both the response and the watch event have arrived.

The keys are under a unique prefix and attached to a lease, which is revoked at the end. If the process is killed, they expire after ${LEASE_TTL_SECONDS} seconds. Their history uses storage until the next compaction.

Failed requests are counted by error, and make the exit code 1. Ctrl-C prints the results so far.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> put",
    "<%= config.bin %> <%= command.id %> get --clients 64 --duration 30s",
    "<%= config.bin %> <%= command.id %> watch --rate 200 --total 2000 --value-size 1024 -o json",
  ];
  static override args = {
    workload: Args.string({
      required: true,
      ignoreStdin: true,
      options: [...workloads],
      description: "What to measure.",
    }),
  };
  static override flags = {
    clients: wholeNumberFlag("Number of concurrent clients. Default: 16.", "<count>"),
    total: wholeNumberFlag("Number of requests. Default: 10000, unless --duration is set.", "<count>"),
    duration: Flags.string({
      description: "Send requests for this long, such as 30s.",
      helpValue: "<duration>",
      exclusive: ["total"],
    }),
    rate: wholeNumberFlag(
      "Requests per second of all clients together. Latency is then measured from each request's scheduled time. Default: as fast as possible.",
      "<count>",
    ),
    "value-size": Flags.string({
      description: "Size of each value, such as 100 or 4KiB. Default: 256.",
      helpValue: "<size>",
    }),
    prefix: prefixFlag({
      description: "Create the benchmark's unique prefix under this prefix. Default: /metastore-bench/.",
    }),
    message: noteFlag,
  };

  readonly #stopped = new AbortController();
  #hasLease = false;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Bench);
    const out = this.outputFor(flags);
    const workload = args.workload as (typeof workloads)[number];
    const valueBytes = parseSize(flags["value-size"] ?? "256", "--value-size");
    const load = toLoad(flags, valueBytes);
    const { clients } = load;
    const { client, timeoutMs } = await this.connectToWrite(flags);
    await client.ready();
    const prefix = Buffer.concat([
      flags.prefix ?? Buffer.from("/metastore-bench/"),
      Buffer.from(`${secretBytes(8).toString("hex")}/`),
    ]);
    const lease = await client.lease({ ttl: LEASE_TTL_SECONDS });
    this.#hasLease = true;
    const progress = new ProgressLine(out, workload, { unit: "requests" });
    if (Number.isFinite(load.total)) progress.total = load.total;
    try {
      const store = client.namespace(prefix);
      const request = await prepare(workload, { store, lease: lease.id, clients, valueBytes, timeoutMs });
      const signal = AbortSignal.any([this.#stopped.signal, lease.signal]);
      const result = await runLoad(load, request, signal, () => progress.advance());
      progress.clear();
      if (out.isJson)
        await out.json({ workload, clients, valueBytes, rate: load.rate, ...reportRecord(result) });
      else for (const line of reportLines(result)) await out.line(line);
      lease.signal.throwIfAborted();
      if (result.failed > 0)
        throw new CommandError(
          "REQUESTS_FAILED",
          exitCode.runtime,
          `${countText(result.failed, "request")} failed`,
        );
    } finally {
      await lease.revoke().catch(({ message }: Error) => {
        out.notice(
          `Warning: could not delete the benchmark's keys under ${keyText(prefix)}; they may remain until their lease expires: ${message}`,
        );
      });
    }
  }

  /**
   * Stops the benchmark, for example on Ctrl-C. Waits until it has printed its results and tried to revoke the
   * lease of its keys.
   */
  protected override async dispose(): Promise<void> {
    this.#stopped.abort();
    if (this.#hasLease) await this.work?.catch(() => undefined);
    await super.dispose();
  }
}

function toLoad(
  flags: Readonly<Record<"clients" | "total" | "rate", number | undefined>> & {
    readonly duration: string | undefined;
  },
  valueBytes: number,
): Load {
  const { clients = 16, rate, duration } = flags;
  const total = flags.total ?? (duration === undefined ? 10_000 : Number.POSITIVE_INFINITY);
  const durationMs = duration === undefined ? Number.POSITIVE_INFINITY : parseDuration(duration);
  for (const [name, value] of Object.entries({ clients, total, rate, duration: durationMs })) {
    if (value === 0)
      throw new UsageError(`--${name} must be greater than zero`, "omit the flag to use its default");
  }
  if (clients > CLIENTS_MAX)
    throw new UsageError(`--clients is too large: ${clients}`, `the maximum is ${CLIENTS_MAX}`);
  if (clients * valueBytes > VALUES_BYTES_MAX) {
    throw new UsageError(
      `--clients (${clients}) times --value-size (${valueBytes}) exceeds the limit of ${VALUES_BYTES_MAX} bytes`,
      "lower --clients or --value-size",
    );
  }
  return { clients, total, durationMs, rate };
}

/** Width of the longest bar of the histogram, in characters. */
const BAR_WIDTH = 40;

/**
 * Returns the result of `bench` as the object for JSON output. `latencyMs` is null if no request succeeded.
 */
export function reportRecord({ elapsedMs, latencies, buckets, errors, failed, unsent }: Result) {
  const at = (percentile: number): number => latencies.percentile(percentile) / 1_000;
  const first = buckets.findIndex((count) => count !== undefined);
  return {
    succeeded: latencies.count,
    failed,
    unsent,
    elapsedMs: Math.round(elapsedMs),
    perSecond: latencies.count && Math.round((10_000 * latencies.count) / elapsedMs) / 10,
    latencyMs:
      latencies.count === 0
        ? null
        : {
            min: latencies.min / 1_000,
            p50: at(50),
            p90: at(90),
            p99: at(99),
            p999: at(99.9),
            max: latencies.max / 1_000,
          },
    histogram: Array.from(buckets, (count = 0, power) => ({ upToMs: 2 ** power / 1_000, count })).slice(
      first,
    ),
    errors: [...errors].map(([message, count]) => ({ message, count })),
  };
}

/** Returns the result of `bench` as lines of text, with a bar for each bucket of the latency histogram. */
function reportLines(result: Result): string[] {
  const { succeeded, failed, unsent, elapsedMs, perSecond, latencyMs, histogram, errors } =
    reportRecord(result);
  const lines = [
    `${countText(succeeded, "request")} succeeded and ${failed} failed in ${(elapsedMs / 1_000).toFixed(2)} s: ${perSecond} per second`,
  ];
  if (unsent > 0)
    lines.push(`Scheduled but not sent, because all clients were busy: ${countText(unsent, "request")}`);
  if (latencyMs !== null) {
    const values = Object.entries(latencyMs).map(
      ([name, ms]) => `${name.replace("999", "99.9")} ${ms.toFixed(2)}`,
    );
    lines.push(`Latency in ms: ${values.join(", ")}`, "");
  }
  const most = Math.max(...histogram.map(({ count }) => count));
  for (const { upToMs, count } of histogram) {
    const bar = "█".repeat(Math.ceil((BAR_WIDTH * count) / most));
    lines.push(`up to ${upToMs.toFixed(2).padStart(8)} ms ${String(count).padStart(8)} ${bar}`.trimEnd());
  }
  if (failed > 0)
    lines.push(
      "",
      "Errors:",
      ...errors.map(({ message, count }) => `${String(count).padStart(8)} ${message}`),
    );
  return lines;
}

/** Maximum number of distinct error messages that `bench` counts separately. The rest are counted as "other errors". */
const MESSAGES_MAX = 20;
/**
 * While a `bench` client waits to send its next rate-limited request, it checks this often whether the
 * benchmark was stopped.
 */
const STOP_CHECK_INTERVAL_MS = 100;

/**
 * Sends one benchmark request. `client` identifies the concurrent client that sends it, and `index` is the
 * request's number among all requests. Both count from 0.
 */
type Request = (client: number, index: number) => Promise<unknown>;

interface Load {
  readonly clients: number;
  /**
   * The benchmark ends after `total` requests or after `durationMs`, whichever comes first. Either may be
   * Infinity.
   */
  readonly total: number;
  readonly durationMs: number;
  /** Requests per second of all clients together. If undefined, each client sends as fast as it can. */
  readonly rate: number | undefined;
}

interface Result {
  readonly elapsedMs: number;
  /** The latencies of the successful requests, in microseconds. */
  readonly latencies: Histogram;
  /** Element `n` counts the successful requests with a latency above 2^(n-1) and up to 2^n microseconds. */
  readonly buckets: readonly (number | undefined)[];
  /** The number of failed requests for each error message. */
  readonly errors: ReadonlyMap<string, number>;
  readonly failed: number;
  /**
   * Number of requests that the benchmark's fixed rate called for, but that were never sent because all
   * clients were busy until the time ran out.
   */
  readonly unsent: number;
}

/**
 * Sends a benchmark's requests until their number or duration is reached or `signal` is aborted, and waits
 * for those in flight. With a fixed rate, latency is measured from the time at which a request should have
 * been sent, so that a stall counts against every request that it delays.
 */
export async function runLoad(
  { clients, total, durationMs, rate }: Load,
  request: Request,
  signal: AbortSignal,
  onRequest: () => void,
): Promise<Result> {
  const latencies = createHistogram();
  const buckets: number[] = [];
  const errors = new Map<string, number>();
  const startMs = performance.now();
  const endMs = startMs + durationMs;
  const scheduled = rate === undefined ? total : Math.min(total, Math.ceil((durationMs * rate) / 1_000));
  let next = 0;
  let failed = 0;
  const runClient = async (_: unknown, client: number): Promise<void> => {
    while (next < scheduled && performance.now() < endMs) {
      const index = next++;
      const dueMs = rate === undefined ? performance.now() : startMs + (1_000 * index) / rate;
      while (performance.now() < dueMs && !signal.aborted)
        await sleep(Math.max(1, Math.min(dueMs - performance.now(), STOP_CHECK_INTERVAL_MS)));
      if (signal.aborted) return;
      try {
        await request(client, index);
        const latencyUs = Math.max(1, Math.round(1_000 * (performance.now() - dueMs)));
        latencies.record(latencyUs);
        const bucket = Math.ceil(Math.log2(latencyUs));
        buckets[bucket] = (buckets[bucket] ?? 0) + 1;
      } catch (error) {
        const { message } = error as Error;
        const name = errors.has(message) || errors.size < MESSAGES_MAX ? message : "other errors";
        errors.set(name, (errors.get(name) ?? 0) + 1);
        failed++;
        // A request that fails without I/O must not keep signals from being handled.
        await nextLoopIteration();
      }
      onRequest();
    }
  };
  await Promise.all(Array.from({ length: clients }, runClient));
  const unsent = rate === undefined || signal.aborted ? 0 : scheduled - next;
  return { elapsedMs: performance.now() - startMs, latencies, buckets, errors, failed, unsent };
}
