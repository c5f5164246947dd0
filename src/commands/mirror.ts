/** Implements `metastore mirror`, which copies a prefix to another cluster and keeps the copy current. */

import { Flags } from "@oclif/core";
import * as library from "../cli/framework/client-library.ts";
import { diagnoseConnection } from "../cli/framework/errors/connection-diagnosis.ts";
import {
  type ConnectionFlagValues,
  connectionFlags,
  flagsForCluster,
  noteFlag,
} from "../cli/framework/flags.ts";
import { securedLibrary } from "../cli/framework/further-clients.ts";
import {
  BaseCommand,
  CommandError,
  countText,
  ExplainedError,
  exitCode,
  keyText,
  type Output,
  parseDuration,
  prefixFlag,
  quotedKey,
  readInput,
  toConnectOptionsFor,
  toJsonField,
} from "../cli/framework/index.ts";
import { assertOperationOf, scriptOperation } from "../cli/framework/operation.ts";
import { ListPrinter } from "../cli/framework/output/list-printer.ts";
import { confirm, yesFlag } from "../cli/framework/terminal/confirm.ts";
import {
  assertDistinct,
  type Clusters,
  leaseModes,
  type MirrorEvent,
  readHeader,
  runMirror,
  verify,
} from "../cli/mirror/index.ts";
import { HeldSignals, questionFor } from "../cli/plans/index.ts";
import type { MetaStoreClient } from "../client/index.ts";
import { commandTextFor, type Invocation } from "../lib/text/command-text.ts";
import type { Plan } from "../plan/index.ts";

/**
 * Minimum interval between the messages that say how far the mirror is behind its source. It applies only to text
 * output when stderr is not a terminal.
 */
const LAG_LINE_INTERVAL_MS = 10_000;

const { context: _context, endpoints: _endpoints, ...sharedConnectionFlags } = connectionFlags;

export default class Mirror extends BaseCommand {
  static override summary = "Copy a prefix to another cluster and keep the copy current.";
  static override description =
    `Compares both clusters, writes what differs, and then applies the source's changes in order until it is stopped. Either cluster may be etcd. The command stores no state; to resume, run it again.

The prefix at the destination becomes equal to the source. If that overwrites or deletes keys, the command asks first; --yes covers only this initial plan. Keys that have a lease in either cluster are skipped. If another client writes to the prefix at the destination, or if either cluster is restored, recovered or created again, the command stops with exit code 6. Revisions, history, leases, users and roles are not copied.

The TLS and user flags apply to every cluster that is given as endpoints. So do their variables, unless METASTORE_ENDPOINTS or ETCDCTL_ENDPOINTS names other servers. A context uses its own settings.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> --from old --to new --prefix app/",
    "<%= config.bin %> <%= command.id %> --from old --to new --prefix app/ --verify",
    '<%= config.bin %> <%= command.id %> --from etcd1:2379,etcd2:2379 --to m1:2379 --prefix "" --once',
  ];
  static override flags = {
    ...sharedConnectionFlags,
    from: clusterFlag("Source"),
    to: clusterFlag("Destination"),
    prefix: prefixFlag({ required: true, description: 'Prefix of the keys. Use "" for all keys.' }),
    leases: Flags.option({
      options: leaseModes,
      default: "skip" as const,
      description:
        "For keys that have a lease at the source: skip the key, or ignore the lease and copy the key. A copied key does not expire by itself; only a running mirror deletes it when the original expires.",
    })(),
    once: Flags.boolean({ description: "Exit after the initial copy.", exclusive: ["verify"] }),
    verify: Flags.boolean({
      description:
        "List the keys that differ instead of copying them, and exit with code 6 if there are any.",
    }),
    wait: Flags.string({
      description: "With --verify, how long a running mirror may take to catch up on a key. Default: 10s.",
      helpValue: "<duration>",
      dependsOn: ["verify"],
    }),
    force: Flags.boolean({
      description:
        "Accept an empty source, which deletes the keys at the destination. With --yes, also accept a source that was restored, recovered or created again since the last copy.",
    }),
    yes: yesFlag,
    message: noteFlag,
  };

  readonly #clients: MetaStoreClient[] = [];
  /**
   * Maps each endpoint of the two mirrored clusters to the command-line flags that connect to it. Error hints use them
   * to suggest a command to run.
   */
  readonly #flagsByEndpoint = new Map<string, ConnectionFlagValues>();
  readonly #stopped = new AbortController();
  #out: Output | undefined;

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Mirror);
    const out = this.outputFor(flags);
    this.#out = out;
    const waitMs = parseDuration(flags.wait ?? "10s");
    const range = library.prefix(flags.prefix);
    const operation = flags.verify ? undefined : scriptOperation();
    const source = await this.#connect(flags.from, flags, range);
    const destination = await this.#connect(flags.to, flags, range, operation);
    if (operation !== undefined) await assertOperationOf(destination, operation);
    const clusters = { source, destination, range, leases: flags.leases };
    await assertDistinct(clusters);
    if (flags.verify) return printDifferences(out, clusters, waitMs);
    await runMirror(clusters, {
      once: flags.once,
      signal: this.#stopped.signal,
      note: flags.message ?? "mirror",
      operation,
      isForced: flags.force,
      confirm: flags.yes ? undefined : (plan) => confirmPlan(out, plan),
      holdSignals: () =>
        new HeldSignals((isHeld) => {
          this.handlesSignals = isHeld;
        }),
      onProgress: progressPrinter(out, "syncing"),
      onEvent: eventPrinter(out, clusters, this.invocation({ endpoint: clusters.destination.endpoints[0] })),
    });
  }

  /**
   * Returns the connection flags to include when an error message suggests a command to run. The flags select the
   * cluster that the error came from: the mirror's source or its destination. If that is unknown, returns the
   * placeholder `--context CONTEXT`.
   */
  protected override flagsForHint(error: unknown): ConnectionFlagValues {
    const { endpoint = "" } = ((error instanceof ExplainedError ? error.cause : error) ?? {}) as {
      endpoint?: string;
    };
    return this.#flagsByEndpoint.get(endpoint) ?? { context: "CONTEXT" };
  }

  protected override async dispose(): Promise<void> {
    this.#stopped.abort();
    for (const client of this.#clients) client.destroy();
    this.#out?.progress(undefined);
  }

  /**
   * Connects to the mirror's source or destination cluster, and fails quickly if that cluster is unreachable. The
   * returned client keeps retrying its requests if the cluster becomes unreachable later.
   */
  async #connect(cluster: string, flags: ConnectionFlagValues, range: library.KeyRange, operation?: string) {
    const options = await toConnectOptionsFor(cluster, flags, process.env, readInput);
    const { maxRetryRounds: _, ...withRetries } = options;
    const { connect } = securedLibrary(library, options);
    const [probe, client] = [connect(options), connect({ ...withRetries, operation })];
    this.#clients.push(probe, client);
    const own = await flagsForCluster(cluster, flags, process.env);
    for (const endpoint of client.endpoints) this.#flagsByEndpoint.set(endpoint, own);
    await readHeader(probe, range).catch(async (error: library.MetaStoreError) => {
      if (error.code !== "UNAVAILABLE" || error.reason === undefined) throw error;
      // The default hint names --endpoints, which this command does not have.
      const hint = "check --from and --to, and that both clusters are running";
      throw new ExplainedError(error, (await diagnoseConnection(error, { options, library })) ?? { hint });
    });
    probe.destroy();
    return client;
  }
}

function clusterFlag(role: string) {
  const description = `${role} cluster: the name of a context, or comma-separated endpoints.`;
  return Flags.string({ required: true, description, helpValue: "<context>" });
}

function progressPrinter(out: Output, label: string): (done: number, total: number) => void {
  return (done, total) =>
    out.progress(`${label}: ${done.toLocaleString("en-US")} of ${total.toLocaleString("en-US")} keys`);
}

async function confirmPlan(out: Output, plan: Plan): Promise<void> {
  out.progress(undefined);
  return confirm({ ...(await questionFor(plan, " at the destination")), yes: false });
}

/** @param atDestination - The invocation with the connection flags of the destination. */
function eventPrinter(
  out: Output,
  clusters: Clusters,
  atDestination: Invocation,
): (event: MirrorEvent) => void {
  let lagPrintedMs = Number.NEGATIVE_INFINITY;
  return (event) => {
    if (out.isJson) {
      const record =
        event.type === "leased"
          ? { type: event.type, side: event.side, ...toJsonField("key", event.key) }
          : event;
      return void out.record({ ...record });
    }
    out.progress(undefined);
    if (event.type === "synced") {
      const { revision, created, overwritten, deleted, leased } = event;
      void out.line(
        `Synced to source revision ${revision}: ${created} created, ${overwritten} overwritten, ${deleted} deleted`,
      );
      warnOfLeases(out, clusters, leased);
      const subject = scriptOperation() === undefined ? "this copy" : "the whole operation";
      if (event.undoId !== undefined)
        out.notice(`To undo ${subject}: ${commandTextFor(atDestination, "undo", event.undoId)}`);
    } else if (event.type === "retrying") {
      out.notice(
        `Mirroring was interrupted and will resume after comparing both clusters again: ${event.reason}`,
      );
    } else if (event.type === "leased") {
      const others = event.side === "source" ? " Further such keys are not listed. See --leases." : "";
      out.notice(`Skipped key ${quotedKey(event.key)}, which has a lease at the ${event.side}.${others}`);
    } else if (event.type === "split") {
      out.notice(
        `Warning: source revision ${event.revision} (${event.keys} keys) is too large for one transaction, and is written in parts.`,
      );
    } else {
      const text = `Mirrored up to source revision ${event.revision}; behind by ${countText(event.lagRevisions, "revision")} and at most ${event.lagMs} ms`;
      if (process.stderr.isTTY) return out.progress(text);
      if (performance.now() - lagPrintedMs < LAG_LINE_INTERVAL_MS) return;
      lagPrintedMs = performance.now();
      out.notice(text);
    }
  };
}

function warnOfLeases(out: Output, { leases }: Clusters, leased: number): void {
  if (leased === 0) return;
  const effect = leases === "skip" ? "are not mirrored" : "are mirrored without their lease";
  out.notice(
    `Warning: the source has ${countText(leased, "key")} with a lease; such keys ${effect}. See --leases.`,
  );
}

async function printDifferences(out: Output, clusters: Clusters, waitMs: number): Promise<void> {
  const list = new ListPrinter(out, "differences");
  const { differences, blocked, isEmpty, ...totals } = await verify(clusters, {
    waitMs,
    onProgress: progressPrinter(out, "comparing"),
    onDifference: (type, key) => {
      out.progress(undefined);
      return list.add({ type, ...toJsonField("key", key) }, `${type}\t${keyText(key)}`);
    },
  });
  out.progress(undefined);
  if (isEmpty) {
    const message = "neither the source nor the destination has a key with this prefix";
    throw new CommandError("NOT_FOUND", exitCode.notFound, message, "check --prefix, --from and --to");
  }
  await list.end({ equal: differences === 0, ...totals });
  if (!out.isJson) warnOfLeases(out, clusters, totals.leased);
  if (differences > 0) {
    const hints = [
      differences > blocked && "run the mirror; if it is running and lags behind, raise --wait",
      blocked > 0 &&
        `the mirror skips ${countText(blocked, "key")} with a lease at the destination, so stop the lease's owner there before you run the mirror`,
    ];
    throw new CommandError(
      "CONDITION_FAILED",
      exitCode.conditionFailed,
      `the destination differs from the source in ${countText(differences, "key")}`,
      hints.filter(Boolean).join("; "),
    );
  }
  const compared = totals.keys - (clusters.leases === "skip" ? totals.leased : 0);
  if (!out.isJson)
    await out.line(`Equal: ${countText(compared, "key")} at source revision ${totals.revision}`);
}
