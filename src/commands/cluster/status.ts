/**
 * Implements `metastore cluster status`, which shows the state of every member, as text or as a live
 * dashboard.
 */

import { Flags } from "@oclif/core";
import type { Connected, Output } from "../../cli/framework/index.ts";
import {
  ConnectedCommand,
  ExitWith,
  exitCode,
  parseDuration,
  wantsColor,
} from "../../cli/framework/index.ts";
import {
  type ClusterModel,
  ClusterObserver,
  canShowDashboard,
  fittedStatusTable,
  isHealthy,
  showDashboard,
  statusColumns,
  statusRecord,
  statusRow,
  updateModel,
} from "../../cli/tui/index.ts";
import { TIMER_MS_MAX } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import { describeTimeline, timelineReason } from "../../lib/timeline.ts";

const intervalMsMin = 200;

export default class ClusterStatus extends ConnectedCommand {
  static override summary = "Show the role, health, log position and size of every member.";
  static override description =
    `On a terminal, opens a live dashboard with members, throughput, latency, storage, alarms and events. Press Tab to browse the keys, ? for help and q to quit. In a pipe, or with --once or --output, prints the members once. With --watch, prints them at every interval.

Members are discovered through --endpoints and then queried individually. LAG is the number of log entries that a member has yet to apply, compared with the most advanced member. UNDO is how far back the member has every change, and CHANGE LOG is the size of the files in which it keeps the compacted ones. METASTORE is the member's MetaStore release (- for etcd), ETCD API is the version of the API that it serves, and CLUSTER is the cluster version. LEVEL rises when the last member has been upgraded, after which a rollback needs a backup. UNDO, CHANGE LOG, FSYNC P99, METASTORE and LEVEL require /metrics on the client address. A terminal shows the columns that fit, and a pipe gets all. On a terminal, or after a recovery, a line on stderr shows the cluster's timeline, which every bootstrap, restore and forced recovery begins, and the revision at which it forked.

Exits with code 9 if some members are unhealthy, if the endpoints belong to different clusters or timelines, or if one belongs to no member, and with code 4 if none responds. Quitting the dashboard with q exits with code 0.`;
  static override hiddenAliases = ["endpoint:status", "status", "top"];
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --once",
    "<%= config.bin %> <%= command.id %> --once -o json | jq -e '.members|all(.healthy)'",
    "<%= config.bin %> <%= command.id %> --watch --interval 5s -o jsonl >> status.jsonl",
    "<%= config.bin %> <%= command.id %> --endpoints 10.0.0.1:2379 --interval 500ms",
  ];
  static override flags = {
    once: Flags.boolean({ description: "Print the members once and exit.", exclusive: ["watch", "tui"] }),
    watch: Flags.boolean({
      description: "Print the members at every interval until interrupted.",
      exclusive: ["tui"],
    }),
    tui: Flags.boolean({ description: "Open the dashboard, or fail if there is no terminal." }),
    interval: Flags.string({
      description: "Polling interval, at least 200ms.",
      helpValue: "<duration>",
      default: "1s",
    }),
    cluster: Flags.boolean({
      hidden: true,
      description: "Accepted for etcdctl compatibility; all members are always shown.",
    }),
  };

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(ClusterStatus);
    const intervalMs = Math.min(parseDuration(flags.interval), TIMER_MS_MAX);
    if (intervalMs < intervalMsMin)
      throw new UsageError("--interval must be at least 200ms", "use an interval such as 200ms or 1s");
    const out = this.outputFor(flags);
    const isPossible = canShowDashboard();
    if (flags.tui && !isPossible) {
      throw new UsageError("the dashboard requires a terminal for input and output", "use --once or --watch");
    }
    const isPlain = flags.once || flags.watch || flags.output !== undefined || out.format !== "table";
    const isLive = flags.tui || (isPossible && !isPlain);
    const connected = await this.connect(flags);
    if (isLive) {
      const isColored = !flags["no-color"] && wantsColor(true, process.env);
      await showDashboard(connected, { intervalMs, isColored });
    } else {
      if (flags.watch) await this.exitWhenPipeCloses();
      await print(connected, out, flags.watch ? intervalMs : undefined);
    }
  }
}

/** Prints the members once, or repeatedly if `intervalMs` is set. */
async function print(connected: Connected, out: Output, intervalMs: number | undefined): Promise<void> {
  const listing =
    intervalMs === undefined ? connected.client.cluster.memberList({ serializable: true }) : undefined;
  listing?.catch(() => undefined);
  const { library, options, timeoutMs } = connected;
  const observer = new ClusterObserver({ library, connect: options, sampleWaitMs: timeoutMs, timeoutMs });
  try {
    for (let previous: ClusterModel | undefined; ;) {
      const startedMs = performance.now();
      const model = updateModel(previous, await observer.sample());
      // If no endpoint responds, report a single error instead of a table of failures.
      if (model.members.length === 0) await listing;
      await printModel(model, out);
      if (intervalMs === undefined) return exitIfUnhealthy(model);
      previous = model;
      await pause(startedMs + intervalMs - performance.now());
    }
  } finally {
    observer.close();
  }
}

async function printModel(model: ClusterModel, out: Output): Promise<void> {
  if (out.isJson) await out.json(statusRecord(model));
  else {
    const { headers, rows } =
      out.columns === undefined
        ? { headers: statusColumns, rows: model.members.map((member) => statusRow(member, model)) }
        : fittedStatusTable(model, out.columns);
    await out.table(headers, rows);
    // A script that polls a cluster which was never recovered expects nothing on stderr.
    const { timeline } = model;
    if (timeline !== undefined && (out.isTerminal || timeline.reason !== timelineReason.bootstrap))
      out.notice(`timeline ${describeTimeline(timeline)}`);
  }
  for (const error of model.endpointErrors) out.notice(error);
  for (const { name, endpoint, failure } of model.members) {
    if (failure !== undefined) out.notice(`${name} (${endpoint}): ${failure}`);
  }
  if (model.members.length === 0 && model.failure !== undefined) out.notice(model.failure);
}

function exitIfUnhealthy(model: ClusterModel): void {
  if (model.health === "unreachable") throw new ExitWith(exitCode.unavailable);
  if (!model.members.every(isHealthy) || model.endpointErrors.length > 0)
    throw new ExitWith(exitCode.partial);
}

function pause(durationMs: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, Math.max(0, durationMs));
  });
}
