/** Collects what kube-apiserver's metrics say about its requests to the store. */

import { quantileOf } from "../../../../src/monitor/model/histogram.ts";
import type { ApiServer } from "./api-server.ts";

const DURATION = "etcd_request_duration_seconds";

export interface Latency {
  readonly operation: string;
  readonly count: number;
  readonly meanMs: number;
  readonly p99Ms: number;
}

interface Sample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** The metrics of one or more API server processes. */
export class StoreRequests {
  readonly #samples: Sample[] = [];

  /** Adds a server's metrics. They are cumulative, so call this once for each process, before it stops. */
  async collect(server: ApiServer): Promise<void> {
    const text = await server.expect("GET", "/metrics", undefined, { accept: "text/plain" });
    for (const [, name, pairs, value] of text.matchAll(
      /^((?:etcd|apiserver_storage)_\w+)\{(.*)\} (\S+)$/gm,
    )) {
      const labels = [...pairs!.matchAll(/(\w+)="([^"]*)"/g)].map(([, label, text]) => [label, text]);
      this.#samples.push({ name: name!, labels: Object.fromEntries(labels), value: Number(value) });
    }
  }

  /** Describes the requests that failed, and the watch caches that the API server found to differ from the store. */
  failures(): string[] {
    return [
      ...this.#select("etcd_request_errors_total"),
      ...this.#select("apiserver_storage_consistency_checks_total", { status: "failure" }),
    ]
      .filter(({ value }) => value > 0)
      .map(({ name, labels, value }) => `${name}${JSON.stringify(labels)} is ${value}`);
  }

  /** Returns the latency of each operation, the most frequent first. */
  latencies(): Latency[] {
    const valuesOf = (name: string, label: string): string[] => [
      ...new Set(this.#select(name).map(({ labels }) => labels[label]!)),
    ];
    const limits = valuesOf(`${DURATION}_bucket`, "le");
    const bounds = limits.map(Number).filter(Number.isFinite);
    const latencies = valuesOf(`${DURATION}_count`, "operation").map((operation) => {
      const count = this.#sum(`${DURATION}_count`, { operation });
      const counts = limits.map((le) => this.#sum(`${DURATION}_bucket`, { operation, le }));
      const meanMs = (1_000 * this.#sum(`${DURATION}_sum`, { operation })) / count;
      return { operation, count, meanMs, p99Ms: 1_000 * (quantileOf({ bounds, counts }, 0.99) ?? 0) };
    });
    if (latencies.length === 0) throw new Error(`kube-apiserver does not expose ${DURATION}`);
    return latencies.sort((left, right) => right.count - left.count);
  }

  #select(name: string, labels: Sample["labels"] = {}): Sample[] {
    const wanted = Object.entries(labels);
    return this.#samples.filter(
      (sample) => sample.name === name && wanted.every(([label, text]) => sample.labels[label] === text),
    );
  }

  #sum(name: string, labels: Sample["labels"]): number {
    return this.#select(name, labels).reduce((sum, { value }) => sum + value, 0);
  }
}
