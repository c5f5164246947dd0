/** Implements `metastore doctor`, which examines a cluster and prints each problem with its fix. */

import { commandLines, diagnose, exitCodeOf, reportRecord, reportText } from "../cli/doctor/index.ts";
import { ConnectedCommand, ExitWith, exitCode } from "../cli/index.ts";

/** Maximum line width of the `metastore doctor` report on a terminal, in columns. Longer lines are hard to read. */
const columnsMax = 100;

export default class Doctor extends ConnectedCommand {
  static override summary = "Find problems in the cluster, and print how to fix them.";
  static override description =
    `Checks the quorum and fault tolerance, members that are down or lagging, alarms, the storage quota, compaction, the heap, fsync latency, clocks, certificates, versions, the hashes of the members' data, and authentication. Prints the most severe finding first, and then the checks that could not run. Works with etcd too.

It changes nothing, and --timeout limits the whole examination. To compare the hashes, each member reads all of its data, which needs a longer --timeout for a large database. Suggested commands repeat your connection flags, but never a password.

Exits with code 4 if the cluster is unreachable or has no quorum, with code 9 if there is another critical finding or a warning, and with code 5 if the credentials are rejected. Notices and checks that could not run do not affect the exit code.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379 --timeout 1m",
    "<%= config.bin %> <%= command.id %> -o json | jq -e '.healthy and .complete'",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Doctor);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    const report = await diagnose(connected, await commandLines(flags, process.env));
    if (this.isOver) return;
    const columns = out.isTerminal ? Math.min(process.stdout.columns || columnsMax, columnsMax) : undefined;
    if (out.isJson) await out.json(reportRecord(report));
    else await out.bytes(reportText(report, out.isColored, columns));
    const code = exitCodeOf(report);
    if (code !== exitCode.ok) throw new ExitWith(code);
  }
}
