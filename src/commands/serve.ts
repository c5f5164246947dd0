/** Implements `metastore serve`, which runs one member of a cluster. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { Flags, type Interfaces } from "@oclif/core";
import {
  BaseCommand,
  notifySystemdReady,
  readFileOnce,
  recordStop,
  replaceProcess,
  restartInWorker,
  stopRequested,
  writeTerminalInBackground,
} from "../cli/framework/index.ts";
import { containUncaughtExceptions } from "../lib/exceptions/uncaught-exceptions.ts";
import {
  allocatorVariables,
  collectNearLimit,
  countBuffersWithHeap,
  disableMarkingTasks,
  largeHeapFlags,
  limitHeapGrowth,
  restoreGcDefaults,
  youngGenerationFlags,
} from "../lib/gc-tuning.ts";
import { userNodeOptions } from "../lib/node-options.ts";
import type { RunningServer } from "../server/index.ts";
import {
  type Config,
  type ConfigInput,
  ETCD_API_VERSION,
  largerHeapBytes,
  loadConfig,
  pathsIn,
  readGoFlags,
  serveFlags,
} from "../server/settings.ts";

/**
 * oclif definitions of the server's flags. Values are passed to the server's configuration as text, so that
 * flags, environment variables and the config file are validated in the same way.
 */
const flags: Interfaces.FlagInput = Object.fromEntries(
  serveFlags.map((spec) => {
    const common =
      spec.support === "supported"
        ? {
            description: spec.default === "" ? spec.help : `${spec.help} Default: ${spec.default}.`,
            helpGroup: spec.group,
          }
        : { hidden: true };
    return [
      spec.name,
      spec.type === "boolean"
        ? Flags.boolean({ ...common, allowNo: false })
        : Flags.string({ ...common, helpValue: `<${spec.type}>` }),
    ];
  }),
);

export default class Serve extends BaseCommand {
  static override readonly isService = true;
  static override summary = "Run a server.";
  static override description =
    `Without flags, serves the etcd API on 127.0.0.1:2379 and stores its data in ./default.metastore. Server settings can also be given in --config-file or as environment variables named METASTORE_<FLAG>. etcd's flags can also be set as ETCD_<FLAG>. With --config-file, etcd's flags are read from the file only.

To form a cluster, start each member with the same --initial-cluster and its own --name. To add a member later, run \`member add\`, which prints the command that starts it. With --rejoin on all members, a member with an empty data directory adds or replaces itself.

ETCD_ROOT_PASSWORD, or a file in ETCD_ROOT_PASSWORD_FILE, creates a new cluster with the user root and with authentication enabled. Set it on all members. A member that has it does not start in a cluster without authentication.

When run through a link named etcd, the program starts a server directly and accepts etcd's flags, so existing systemd units and scripts keep working.

SIGTERM and Ctrl-C shut the server down gracefully: it stops accepting requests and finishes those in flight. Exits with code 74 on a disk failure, and with code 77 if the member was removed from its cluster.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://10.0.0.1:2379",
    "<%= config.bin %> <%= command.id %> --name n1 --listen-client-urls http://10.0.0.1:2379 --initial-advertise-peer-urls http://10.0.0.1:2380 --initial-cluster n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380",
    "<%= config.bin %> <%= command.id %> --config-file n1.yaml",
  ];
  static override flags = {
    ...flags,
    version: Flags.boolean({ description: "Print version information and exit.", helpGroup: "MEMBER" }),
  };

  #isGcTuned = false;

  protected override async execute(): Promise<void> {
    const given = readGoFlags(this.argv, [...serveFlags, { name: "version", type: "boolean" }]);
    const { flags: others } = await this.parse(Serve, [...given.rest]);
    const { version, ...serverFlags } = given.flags;
    if (version !== undefined && !/^(?:false|f|0)$/i.test(version)) {
      await this.outputFor(others).line(versionText(this.config.version));
      return;
    }
    const input = {
      flags: serverFlags,
      env: process.env,
      readFile: (path: string) => readFileOnce(this.config, path),
      hasChangeLog: (dataDir: string) => existsSync(pathsIn(join(dataDir, "member")).changeLog),
      isTerminal: process.stderr.isTTY === true,
    };
    const config = loadConfig(input);
    this.#restartWithServerHeap(config, input);
    const { startServer } = await import("../server/index.ts");
    writeTerminalInBackground();
    this.#isGcTuned = true;
    disableMarkingTasks(process.execArgv);
    // SIGHUP from log rotation must not kill a member that has not opened its audit log yet.
    if (config.auditOutputs.length > 0) process.on("SIGHUP", () => {});
    const stopping = new AbortController();
    const stop = stopRequested().then(() => stopping.abort());
    const uncaught = containUncaughtExceptions().then((error) => Promise.reject(error));
    const starting = startServer(config, stopping.signal, async (...args) =>
      // Imported lazily, because discovery is the only part of the server that needs the client library.
      (await import("../cli/cluster/discovery.ts")).findMembers(...args),
    );
    // Start-up waits indefinitely for a quorum. A stop signal aborts the wait.
    const server = await Promise.race([starting, uncaught]).catch((error: unknown) => {
      if (stopping.signal.aborted) return undefined;
      throw error;
    });
    if (server === undefined) return;
    // Limit heap growth only after start-up. The data loaded until then stays live, so earlier collections
    // would free nothing.
    const hasOnlyCache = config.engine === "rocksdb";
    limitHeapGrowth(process.execArgv, hasOnlyCache ? config.cacheSizeBytes / config.memory.totalBytes : 1);
    countBuffersWithHeap(process.execArgv, config.memory.totalBytes);
    collectNearLimit(config.memory.totalBytes);
    // If the user selected JSON logging, stderr must contain only JSON. The addresses are in the log too.
    if (!(config.log.isFormatSet && config.log.format === "json")) printAddresses(server);
    const notified = notifySystemdReady((text, level) => server.log[level](text));
    const failure = await Promise.race([stop, server.fatal, uncaught]).catch((error: unknown) => error);
    if (failure !== undefined) {
      // A member that has failed must not stay alive for a stalled reader of its log.
      recordStop("SIGKILL");
      throw failure;
    }
    // The notification writes to the log, so wait for it before the log is closed.
    await notified;
    await server.close();
  }

  /** Starts the command again with a heap and an allocator that fit the memory limit. Returns if they stay as they are. */
  #restartWithServerHeap(config: Config, input: ConfigInput): void {
    const { totalBytes, heapBytes, isHeapLimitSet } = config.memory;
    const isInMemory = config.engine === "memory";
    const largerBytes = (isInMemory ? largerHeapBytes() : undefined) ?? heapBytes;
    const { quotaBytes } =
      largerBytes === heapBytes
        ? config
        : loadConfig({ ...input, memory: { totalBytes, heapBytes: largerBytes } });
    const given = userNodeOptions();
    const largeFlags = isInMemory ? largeHeapFlags(given, quotaBytes) : [];
    const isRequired = largeFlags.length > 0 || quotaBytes > config.quotaBytes;
    const settings = {
      heapBytes: isHeapLimitSet ? undefined : isRequired ? largerBytes : heapBytes,
      v8Flags: largeFlags.length > 0 ? largeFlags : youngGenerationFlags(given, totalBytes),
      env: allocatorVariables(process.env, totalBytes),
    };
    replaceProcess(this.config, settings);
    // A worker thread costs more memory than the other settings save, so only the quota justifies one.
    if (isRequired) restartInWorker(this.config, settings);
  }

  protected override async dispose(): Promise<void> {
    if (this.#isGcTuned) restoreGcDefaults(process.execArgv);
  }
}

/**
 * Returns the output of --version. The first line is in etcd's format, because programs parse it to detect
 * the etcd version.
 */
function versionText(ownVersion: string): string {
  return `etcd Version: ${ETCD_API_VERSION}\nMetaStore Version: ${ownVersion}\nNode Version: ${process.versions.node}`;
}

/** Prints the listen addresses, for users and for scripts that wait for this line. */
function printAddresses({ addresses }: RunningServer): void {
  const lines = [`serving the etcd API on ${addresses.client.join(", ")}`];
  if (addresses.keys !== undefined) lines.push(`serving plain HTTP keys on ${addresses.keys}`);
  if (addresses.metrics.length > 0) lines.push(`serving metrics on ${addresses.metrics.join(", ")}`);
  process.stderr.write(`${lines.join("\n")}\n`);
}
