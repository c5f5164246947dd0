/** Generates the text of docs/reports/benchmarks.md from the results of one run. */

import { isProduction } from "../harness/plan.ts";
import { QUOTA_FLAGS } from "../harness/server-under-test.ts";
import { workloadTable } from "./report.ts";
import type { Conditions, Run } from "./results.ts";
import { etcdRowsOf, type Row } from "./rows.ts";
import { conditionLines, lossLines } from "./summary.ts";

const methodOf = ({ warmUpSeconds, groups, repeat, seconds }: Conditions): string => `## Method

\`npm run bench -- --write\` generates this file from the [raw results](benchmarks.jsonl) of one run. [bench/README.md](../../bench/README.md) has the details.

- Each new server gets ${warmUpSeconds} s of load as a warm-up, except in the rows about a new cluster and in the sections
  "${sections.bulk[0]}" and "${sections.store[0]}".
- The servers then take turns in slices of about 100 ms, in random order, on connections that stay open. A row has ${groups} groups of slices,
  with ${seconds} s per server in each. Work that cannot be sliced has ${repeat} alternating runs instead: etcd's generator, the Kubernetes mix,
  puts with compactions, watches, large puts to one member, and long operations. Work that a server defers, such as the archiver's, can fall into the other's slice.
- Workloads that repeat another row's finding are left out, including some that MetaStore loses. \`--only\` runs them.
- Values are means over the groups or runs. A **ratio** divides the two values to its left, and its range over the groups or runs is in
  parentheses. The range does not include the difference between two runs of the benchmark, which can reach 25 % on a shared host.
  The speed of such a host also drifts during a run, so compare the servers within a row, and not one row with another.
- **CPU** is user and system time per request, summed over the members. It includes the time between a server's slices.
  **Memory** is the resident size of the largest member, and grows with the number of completed writes.
- Unless stated otherwise, a row uses one member, MetaStore's default memory engine, gRPC without TLS, linearizable reads, and 10,000 keys with
  256-byte values. Both servers sync their log before they acknowledge a write.
- Outside the production cluster, both servers get \`${QUOTA_FLAGS.join(" ")}\`, and MetaStore runs with a probe that samples its event loop
  (except in "${sections.store[0]}"). etcd logs less than by default, and serves HTTP on a separate port. Other settings are the defaults.
`;

const sections: Readonly<Record<Row["section"], readonly [title: string, description: string]>> = {
  production: [
    "The production cluster",
    `Three members with the memory engine, mutual TLS for clients and peers, and authentication by certificate as a user without the root role.
Each member of both servers runs in a cgroup with the Helm chart's memory limit. MetaStore has its change log on, as by default, and runs
its archiver, which encrypts to a directory every second. etcd has neither. There are 10,000 keys with 256-byte values, and gets are linearizable.

Each client has one request in flight. Clients are spread over all members, and a single client sends to each member in turn. Up to 20 clients
share a connection, except in the rows of 1,000 connections. Connecting is not measured. CPU and memory exclude the archiver. Peak memory
includes the warm-up and the rows above.

**The row with compactions is the headline for puts,** because it shows the steady state. It has a cluster of its own and a user with the root
role. A physical compaction starts every 10,000 puts, and runs while the puts continue. If it outlasts the next 10,000 puts, the clients wait for
it. Without compactions, memory rises with the number of puts.`,
  ],
  zones: [
    "With 1 ms between the members",
    `The production cluster, with a relay that delays traffic between the members by 1 ms in each direction, as between availability zones. A round
trip therefore takes 2 ms. The client sends to one follower, without delay. The relay measures the one-way delay that it achieves when it starts.`,
  ],
  footprint: [
    "Memory after 100,000 puts",
    "A new production cluster receives exactly 100,000 puts of 256 bytes to 10,000 keys, without compaction. Memory is read immediately afterwards.",
  ],
  cold: [
    "A cold cluster",
    `The first 500 gets, and then the first 500 puts, on a new production cluster that has only loaded its keys. Node has not yet optimized
MetaStore's code.`,
  ],
  "etcd-tool": [
    "With etcd's load generator",
    `etcd's \`tools/benchmark\` reads one key from the warm production cluster. It needs more CPU time than our generator, and its figures include
connecting. The row of 1,000 connections therefore mostly measures TLS handshakes, which cost MetaStore more than etcd.`,
  ],
  kubernetes: [
    "Kubernetes mix",
    `An imitation of Kubernetes API servers, with 5,000 objects of 2 to 50 KB. Each round runs 500 compare-and-swap updates, 125 gets, and a paged
list of half the objects. Three watches receive each update with \`prev_kv\`, and every second round compacts. Both servers run the same number
of rounds. Throughput and latency are those of the updates, and CPU is that of the whole mix per update. The objects fit in the RocksDB engine's cache.`,
  ],
  small: [
    "Small values",
    `All watchers watch one key, and each delivered event counts as a request. The JSON gateway uses persistent HTTP/1.1 connections.
Only the rows with compactions reach a steady state. They compact during the puts, as the production cluster does.`,
  ],
  large: [
    "Large values",
    "50 MB of incompressible values. The put workloads compact after every 64 MiB, and run ten times as long, so that memory reaches a steady state.",
  ],
  during: [
    "Small reads during long operations",
    `A client sends 1,000 gets per second while another lists all 100,000 keys in one request, downloads a backup, or compacts away 30,000
old versions. The latencies are those of the gets. Time and CPU are per long operation, and CPU includes the gets. A
short compaction overlaps few gets, so its p99 is close to the maximum.`,
  ],
  bulk: [
    "Operations on many keys",
    "The delete removes 50,000 keys with 16-byte values in one request. Its CPU time includes the following second, because a server may defer work.",
  ],
  store: [
    "Loading, startup and memory",
    `Eight clients load the keys in transactions of 100, which is measured only once. A restart ends with the first linearizable read. Memory
is the resident size shortly afterwards. For etcd, it includes the mapped pages of the database file.`,
  ],
};

/** Returns the sections to which the rows belong, each with its description and its table. */
export function sectionLines(rows: readonly Row[]): string[] {
  return Object.entries(sections).flatMap(([name, [title, description]]) => {
    const table = workloadTable(rows.filter(({ section }) => section === name));
    return table.length === 0 ? [] : [`## ${title}`, "", description, "", ...table];
  });
}

export function reportOf(run: Run): string {
  const rows = etcdRowsOf(run);
  return [
    "# Benchmarks",
    "",
    ...conditionLines(run),
    ...sectionLines(rows.filter(({ section }) => isProduction(section))),
    ...lossLines(run),
    methodOf(run.conditions),
    ...sectionLines(rows.filter(({ section }) => !isProduction(section))),
  ].join("\n");
}
