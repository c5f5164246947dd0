/** Implements `metastore archive run`, which continuously copies a cluster's log to an archive. */

import { resolve } from "node:path";
import { Args, Flags } from "@oclif/core";
import { Archiver, defaultSpoolPath } from "../../cli/archive/index.ts";
import { encryptionFlags, encryptionOf, openStore, parseLocation } from "../../cli/archive/store/index.ts";
import {
  CommandError,
  ConnectedCommand,
  exitCode,
  formatDuration,
  notifySystemdReady,
  parseDuration,
  parseSize,
  stopRequested,
} from "../../cli/framework/index.ts";
import { metricsAddressFlag, serveMetrics } from "../../cli/framework/metrics-server.ts";
import { SystemClock } from "../../lib/clock.ts";
import { errorCode, UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import { limits } from "../../lib/limits.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { createServerLog, MetricsRegistry } from "../../server/index.ts";

export default class ArchiveRun extends ConnectedCommand {
  static override readonly isService = true;
  static override summary = "Copy every write to an archive, until stopped.";
  static override description =
    `Stores a base, which is a snapshot of the cluster, and then the writes that follow it. A base and its writes are called a chain. The user needs the root role. List all members in --endpoints, so that the archiver can move to another. For S3, set the usual AWS_* variables.

While the cluster or the destination is unreachable, the archiver keeps trying. Encrypted segments wait in the spool, which also lets a restarted archiver continue its chain. An archiver without that spool starts a new chain, and fetches the writes since the archive's end. The archive has a gap only if the members no longer have them. SIGTERM uploads what is left; if that fails, the exit code is 4.

After a restore or a forced recovery, it archives the new timeline under the same URL. It exits with code 6 if the archive belongs to another cluster: if this cluster is a copy whose original has archived there since the copy began, or if it was created empty and the archive has data.

The log goes to stderr, as JSON with --json.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> s3://bucket/prod --encrypt-to age1...",
    "<%= config.bin %> <%= command.id %> /mnt/archive --encrypt-to age1... --keep 30d --metrics-addr 127.0.0.1:2382",
  ];
  static override args = {
    url: Args.string({
      required: true,
      ignoreStdin: true,
      description: "The archive: a directory or s3://BUCKET/PATH.",
    }),
  };
  static override flags = {
    ...encryptionFlags,
    interval: durationFlag("How often new writes are uploaded. A disaster loses about this much.", "5s"),
    "base-every": durationFlag("How often a new chain starts. A long log starts one earlier.", "6h"),
    keep: durationFlag("How far back restores must reach. Chains that ended earlier are removed.", "7d"),
    spool: Flags.string({
      description:
        "Directory for the archiver's position and pending uploads. Default: one for each archive in $XDG_STATE_HOME/metastore/archive, or else under ~/.local/state.",
      helpValue: "<dir>",
    }),
    "spool-limit": Flags.string({
      description: "Size of the pending uploads at which the archiver stops reading from the cluster.",
      helpValue: "<size>",
      default: `${limits.archiveSpoolBytesDefault / 2 ** 30}GiB`,
    }),
    "metrics-addr": metricsAddressFlag,
  };

  protected override async execute(): Promise<void> {
    const stop = stopRequested();
    const { args, flags } = await this.parse(ArchiveRun);
    const settings = {
      intervalMs: durationOf("--interval", flags.interval),
      baseEveryMs: durationOf("--base-every", flags["base-every"]),
      keepMs: durationOf("--keep", flags.keep),
      spoolBytesMax: parseSize(flags["spool-limit"], "--spool-limit"),
      encryption: await encryptionOf(flags),
    };
    const { client } = await this.connect(flags);
    const location = parseLocation(args.url);
    const store = await openStore(location, { access: "write", retryDelaysMs: [] });
    const destination = location.bucket === undefined ? resolve(location.path) : store.url;
    const spoolPath = resolve(flags.spool ?? defaultSpoolPath(destination));
    const clock = new SystemClock();
    const format = this.outputFor(flags).isJson ? "json" : "console";
    const level = flags.quiet ? "warn" : "info";
    const log = createServerLog({ level, format, outputs: ["stderr"], clock }).forModule("archive");
    const metrics = new MetricsRegistry();
    const follow = client.maintenance.follow.bind(client.maintenance);
    const archiver = new Archiver({
      ...settings,
      follow,
      reportArchived: (options) => client.maintenance.reportArchived(options),
      store,
      destination,
      spoolPath,
      fs: new NodeFs(),
      clock,
      log,
      metrics,
    });
    const server = await serveMetrics(metrics, flags["metrics-addr"], log);
    const hold = clock.holdProcess();
    try {
      const isUploaded = await archiver.run(stop, () => {
        log.info("started the archiver", {
          url: store.url,
          spool: spoolPath,
          encryption: settings.encryption.kind,
        });
        void notifySystemdReady((text, level) => log[level](text));
      });
      if (!isUploaded) {
        const hint = `Start the archiver again with the spool ${spoolPath}, and check the result with ${commandText("archive status")}.`;
        throw new CommandError(
          "NOT_UPLOADED",
          exitCode.unavailable,
          `stopped before everything was stored in ${store.url}`,
          hint,
        );
      }
      log.info("stopped the archiver", { revision: archiver.revision });
    } catch (error) {
      if (errorCode(error) !== "UNIMPLEMENTED") throw error;
      const hint = `An archive needs a MetaStore server. For etcd, use ${commandText("snapshot save")}.`;
      throw new CommandError(
        "UNIMPLEMENTED",
        exitCode.runtime,
        "the server cannot send its log to an archiver",
        hint,
      );
    } finally {
      hold.cancel();
      server?.close().closeAllConnections();
    }
  }
}

function durationFlag(description: string, defaultValue: string) {
  return Flags.string({ description, helpValue: "<duration>", default: defaultValue });
}

function durationOf(flag: string, text: string): number {
  const durationMs = parseDuration(text);
  if (durationMs >= limits.checkpointMsMin) return durationMs;
  const hint = `use a duration of at least ${formatDuration(limits.checkpointMsMin)}`;
  throw new UsageError(`${flag} is too short: ${text}`, hint);
}
