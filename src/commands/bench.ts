/** Implements `metastore bench`, which measures the throughput and latency of puts, gets or watches. */

import { Args, Flags } from "@oclif/core";
import { type Load, prepare, reportLines, reportRecord, runLoad, workloads } from "../cli/bench/index.ts";
import {
  CommandError,
  ConnectedCommand,
  countText,
  exitCode,
  parseDuration,
  wholeNumberFlag,
} from "../cli/index.ts";
import { Progress } from "../cli/terminal/progress.ts";
import { UsageError } from "../lib/errors.ts";
import { secretBytes } from "../lib/secure-random.ts";

const LEASE_TTL_SECONDS = 30;
const CLIENTS_MAX = 10_000;
/**
 * Upper limit on `--clients` times `--value-size`, in bytes. It bounds the benchmark's memory, because each client
 * has one value in flight.
 */
const VALUES_BYTES_MAX = 256 * 1024 * 1024;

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
    "value-size": wholeNumberFlag("Size of each value in bytes. Default: 256.", "<bytes>"),
    prefix: Flags.string({
      description: "Create the benchmark's unique prefix under this prefix.",
      helpValue: "<prefix>",
      default: "/metastore-bench/",
    }),
  };

  readonly #stopped = new AbortController();
  #hasLease = false;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(Bench);
    const out = this.outputFor(flags);
    const workload = args.workload as (typeof workloads)[number];
    const valueBytes = flags["value-size"] ?? 256;
    const load = toLoad(flags, valueBytes);
    const { clients } = load;
    const { client, timeoutMs } = await this.connect(flags);
    await client.ready();
    const prefix = `${flags.prefix}${secretBytes(8).toString("hex")}/`;
    const lease = await client.lease({ ttl: LEASE_TTL_SECONDS });
    this.#hasLease = true;
    const progress = new Progress(out, workload, { unit: "requests" });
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
          `Warning: could not delete the benchmark's keys under ${prefix}; they may remain until their lease expires: ${message}`,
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
