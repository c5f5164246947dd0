/** Generates the text of docs/reports/benchmarks.md from the results of one run. */

import { ETCD_FLAGS, QUOTA_FLAGS } from "../harness/server-under-test.ts";
import { limitTable, runtimeTable, tableOf, targetTable, workloadTable } from "./report.ts";
import type { Run } from "./results.ts";
import { enginePairing, etcdRowsOf, type Row, rowsOf } from "./rows.ts";
import { levelCoresOf, summaryLines } from "./summary.ts";

const method = `## Method

\`npm run bench -- --write\` generates this file and the README's chart from one run; do not edit them by hand. The raw results are in
[benchmarks.jsonl](benchmarks.jsonl), and [bench/README.md](../../bench/README.md) has the details of the method. Absolute numbers
are specific to the machine. Sharing its cores with the load generator favours the server that uses less CPU.

- Values are medians over the repetitions. **CPU** is user and system time per request, summed over all threads and members.
- A **ratio** divides MetaStore's result by etcd's within each repetition, and is shown as median (min..max).
- Unless stated otherwise, a row uses one member, gRPC without TLS, and linearizable reads. Both servers sync every write to disk.
- Both servers run with \`${QUOTA_FLAGS.join(" ")}\`. etcd also gets \`${ETCD_FLAGS.join(" ")}\` and \`--listen-client-http-urls\`, which
  moves HTTP to a separate port. etcd recommends that for production, and it makes gRPC over TLS much cheaper for etcd.
- MetaStore runs with \`--storage memory\` (the default) or \`--storage rocksdb\`. All other settings are the defaults.
`;

const sections: Readonly<Record<Row["section"], readonly [title: string, description: string]>> = {
  production: [
    "The production cluster",
    `Three members with the default quota, mutual TLS for clients and peers, and authentication by certificate as a user without the root role.
MetaStore also runs its archiver on the same cores, which encrypts to a directory every second. The archiver's CPU time per request is not
part of the CPU column. etcd has no archiver. There are 10,000 keys with 256-byte values, and the connections are spread over all members.

Peak memory is that of the largest member since its start. The rows run in order on one cluster without compaction, so the server that
completes more puts also stores more history.`,
  ],
  kubernetes: [
    "Kubernetes mix",
    `An imitation of Kubernetes API servers: two resources of 2,500 objects each, with values of 2 to 50 KB. Each round runs 500
compare-and-swap updates, 125 gets, and a list of one resource in pages of 500 at the revision of the first page. Three prefix watches per
resource receive every update with \`prev_kv\`, and every second round compacts. Both servers run the same number of rounds. Throughput and
latency are those of the updates. CPU is that of the whole mix per update, and counts until the last compaction has finished. Memory is the
resident size after a run.

The objects fit in the RocksDB engine's cache, and none is deleted. Lists and watches that have to read the database cost more.`,
  ],
  small: [
    "Small values",
    `10,000 keys with 256-byte values. A txn compares, puts and gets one key. The fixed rate is half of etcd's throughput, and its latency counts
from the scheduled send time. For watches, all watchers watch one key, and each delivered event counts as a request.`,
  ],
  large: [
    "Large values",
    "50 MB of incompressible values. The put workloads compact after every 64 MiB, and their CPU time includes that.",
  ],
  security: [
    "Mutual TLS with authentication",
    `Small values. Both servers also get \`--cert-file\`, \`--key-file\`, \`--trusted-ca-file\` and \`--client-cert-auth\`. The client certificate's
common name identifies a user whose role grants access to one prefix. Handshakes are not measured.`,
  ],
  gateway: [
    "JSON gateway",
    "Small values, through `/v3/kv/range` and `/v3/kv/put` on persistent HTTP/1.1 connections.",
  ],
  during: [
    "Small reads during long operations",
    `A client sends 1,000 gets per second while another lists all 100,000 keys in one request, downloads a backup, or compacts away 30,000
old versions. The latencies are those of the gets. Time and CPU are per long operation, and CPU includes the concurrent gets. A
short compaction overlaps few gets, so its p99 is close to the maximum.`,
  ],
  bulk: [
    "Operations on many keys",
    `The scan reads 30,000 keys with 80-byte values in serializable pages of 1,024, with a \`max_mod_revision\` that every key passes. The delete
removes a prefix of 50,000 keys with 16-byte values in one request. Time and CPU are per scan or delete. The CPU time of a delete counts until
one second after the next put, so it includes the work that a server defers.`,
  ],
  store: [
    "Loading, startup and memory",
    `256-byte values, loaded once by 8 clients in transactions of 100 keys. The time of a restart ends with the first linearizable read. Memory
is the resident size a few seconds later; for etcd it includes the mapped pages of its database file.`,
  ],
};

const runtimeNotes = `Measured inside MetaStore: the CPU time of the main thread per request, the event-loop lag, and garbage collection (GC) pauses. In a cluster,
GC % is the sum over the members and the other columns show the worst member. The last column is the load generator's CPU time per request.`;

function titled(title: string, description: string, table: readonly string[]): string[] {
  return table.length === 0 ? [] : [`## ${title}`, "", description, "", ...table];
}

/** Returns the sections for which the run has results. */
export function sectionLines(run: Run): string[] {
  const rows = etcdRowsOf(run);
  return [
    ...Object.entries(sections).flatMap(([name, [title, description]]) =>
      titled(title, description, workloadTable(rows.filter(({ section }) => section === name))),
    ),
    ...titled(
      "Cores at which etcd draws level",
      "An estimate, not a measurement: etcd's CPU time per request divided by MetaStore's main-thread time per request.",
      tableOf(rows, [["cores (estimate)", (row) => levelCoresOf(row)?.toFixed(1)]]),
    ),
    ...titled(
      "Limits",
      "The highest ratios to etcd that the project accepts for large data sets, compared with the median ratios.",
      limitTable(rows),
    ),
    ...titled(
      "Targets",
      "The project's own goals, compared with the median ratios. The baseline is etcd unless the engine column names another.",
      targetTable([...rows, ...rowsOf(run.outcomes, [enginePairing])]),
    ),
    ...titled("Runtime statistics", runtimeNotes, runtimeTable(rows)),
  ];
}

export function reportOf(run: Run): string {
  return ["# Benchmarks", "", ...summaryLines(run), method, ...sectionLines(run)].join("\n");
}
