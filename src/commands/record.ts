/** Implements `metastore record`, which keeps a change log for an etcd cluster. */

import { resolve } from "node:path";
import { setDefaultHighWaterMark } from "node:stream";
import { Args, Flags } from "@oclif/core";
import { ConnectedCommand, notifySystemdReady, parseSize, stopRequested } from "../cli/framework/index.ts";
import { metricsAddressFlag, serveMetrics } from "../cli/framework/metrics-server.ts";
import { type ChangeLogSettings, DEFAULT_RETENTION, parseRetention } from "../history/change-files/index.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import { SystemClock } from "../lib/clock.ts";
import { UsageError } from "../lib/errors.ts";
import { DirectoryLocked, NodeFs } from "../lib/fs/fs.ts";
import { keepProcessSmall } from "../lib/gc-tuning.ts";
import { Recorder, WHOLE_RESPONSE_BYTES_MAX } from "../recorder/index.ts";
import { createServerLog, MetricsRegistry } from "../server/index.ts";

/** The resident memory that the recorder stays within. */
const MEMORY_BYTES_MAX = 150 * 1024 * 1024;

export default class Record extends ConnectedCommand {
  static override readonly isService = true;
  static override summary = "Keep the changes of an etcd cluster for undo, until stopped.";
  static override description =
    `Watches all keys of etcd 3.4 or later, and writes each change and the value that it replaced to a directory. To use them, pass that directory as --changes to undo, log, history, diff, get or rollback. This is not a backup. A MetaStore server needs no recorder.

The recorder never writes to the cluster, and its user must be able to read all keys. List all members in --endpoints, so that it can move to another. After a restart, it continues where its files end. If etcd has compacted those revisions, the history has a gap. After a restore of the cluster, it starts a new folder.

The files are as sensitive as etcd's data, and only their owner can read them. The log goes to stderr, as JSON with --json.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> /var/lib/metastore-changes",
    "<%= config.bin %> <%= command.id %> changes --change-log-retention 7d --metrics-addr 127.0.0.1:2383",
  ];
  static override args = {
    dir: Args.string({ required: true, ignoreStdin: true, description: "The directory for the changes." }),
  };
  static override flags = {
    "change-log-retention": Flags.string({
      description: "How long changes are kept, such as 12h or 90d.",
      helpValue: "<duration>",
      default: DEFAULT_RETENTION,
    }),
    "change-log-max-size": Flags.string({
      description:
        "Size at which the values of busy keys are thinned, and then the oldest files are deleted. Default: 4GiB or a tenth of the file system, whichever is less. The files also shrink when the disk runs low.",
      helpValue: "<size>",
    }),
    "change-log-exclude": Flags.string({
      description:
        "Comma-separated prefixes whose changes are not kept, such as /registry/leases/. The directory remembers them, and an empty value clears them.",
      helpValue: "<prefix,...>",
      multiple: true,
      multipleNonGreedy: true,
      delimiter: ",",
    }),
    "metrics-addr": metricsAddressFlag,
  };

  protected override async execute(): Promise<void> {
    const stop = stopRequested();
    const { args, flags, metadata } = await this.parse(Record);
    const sizeText = flags["change-log-max-size"];
    const settings: ChangeLogSettings = {
      retentionMs: parseRetention(flags["change-log-retention"], "--change-log-retention"),
      isRetentionDefault: metadata.flags["change-log-retention"]?.setFromDefault === true,
      sizeBytesMax: sizeText ? parseSize(sizeText, "--change-log-max-size") : undefined,
      excluded: (flags["change-log-exclude"] ?? []).filter(Boolean).map(fromUtf8).sort(),
      isExcludedDefault: flags["change-log-exclude"] === undefined,
    };
    if (settings.retentionMs === 0 || settings.sizeBytesMax === 0)
      throw new UsageError("a retention or size of 0 would record nothing", "use a value such as 7d or 1GiB");
    const { library, options } = await this.connect(flags);
    // The files hold whole keys. The commands that read them apply the namespace of a context.
    const readOptions = { ...options, namespace: "", readOnly: true };
    const client = library.connect(readOptions);
    const limitedClient = library.connect({ ...readOptions, maxResponseBytes: WHOLE_RESPONSE_BYTES_MAX });
    const clock = new SystemClock();
    const format = this.outputFor(flags).isJson ? "json" : "console";
    const level = flags.quiet ? "warn" : "info";
    const log = createServerLog({ level, format, outputs: ["stderr"], clock }).forModule("record");
    const metrics = new MetricsRegistry();
    const path = resolve(args.dir);
    const recorder = new Recorder({
      client,
      limitedClient,
      path,
      settings,
      fs: new NodeFs(),
      clock,
      log,
      metrics,
    });
    const server = await serveMetrics(metrics, flags["metrics-addr"], log);
    const hold = clock.holdProcess();
    // A paused watch would read 16 responses ahead, each of up to 2 MiB. grpc-js has no option for that number.
    setDefaultHighWaterMark(true, 1);
    const resetGc = keepProcessSmall(MEMORY_BYTES_MAX);
    try {
      await recorder.run(stop, () => {
        log.info("started the recorder", { path });
        void notifySystemdReady((text, level) => log[level](text));
      });
      log.info("stopped the recorder");
    } catch (error) {
      const hint =
        error instanceof DirectoryLocked
          ? "stop the other recorder, or choose another directory"
          : "choose a directory that this user can write to";
      throw new UsageError(`cannot record to ${path}: ${(error as Error).message}`, hint);
    } finally {
      resetGc();
      hold.cancel();
      client.destroy();
      limitedClient.destroy();
      server?.close().closeAllConnections();
    }
  }
}
