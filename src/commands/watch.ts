/** Implements `metastore watch`, which prints changes to a key or a range of keys, and can run a command for them. */

import { Flags, type Interfaces } from "@oclif/core";
import { childEnvironment } from "../cli/framework/contexts/forwarding.ts";
import {
  CommandError,
  type Connected,
  ConnectedCommand,
  exitCode,
  formatDuration,
  type KeyUse,
  keyArg,
  keyArgument,
  keyText,
  noticePrefix,
  parseDuration,
  pointFlags,
  quorumHint,
  targetFlags,
  toTarget,
  wholeNumberFlag,
} from "../cli/framework/index.ts";
import { explainCompacted, revisionSince } from "../cli/framework/input/points.ts";
import { toLine } from "../cli/framework/output/escape.ts";
import { type JsonRecord, toEventRecord, toPutRecord } from "../cli/framework/output/json-records.ts";
import type { Output } from "../cli/framework/output/output.ts";
import { byText } from "../cli/framework/output/stamp-text.ts";
import { rangeOfKey, StampReader } from "../cli/past/index.ts";
import { ChangeRunner, splitCommand } from "../cli/scripting/index.ts";
import type {
  KeyRange,
  KeyTarget,
  MetaStoreError,
  WatchEvent,
  Watcher,
  WatchOptions,
} from "../client/index.ts";
import type { JsonStamp } from "../lib/api/stamp.ts";
import { UsageError } from "../lib/errors.ts";
import { commandText } from "../lib/text/command-text.ts";

/** How often a watch with --until-rev requests a progress notification. */
const progressIntervalMs = 200;

type WatchArgs = Interfaces.InferredArgs<typeof Watch.args>;
type WatchFlags = Interfaces.InferredFlags<typeof Watch.flags & typeof Watch.baseFlags>;

export default class Watch extends ConnectedCommand {
  static override summary = "Print changes to a key or range as they happen, or run a command for them.";
  static override usage = "watch KEY [RANGE_END] [FLAGS] [-- COMMAND [ARG...]]";
  static override description =
    `Prints each change as a TYPE<TAB>KEY<TAB>VALUE line, or as a JSON record with -o json or -o jsonl. The output on a terminal and the JSON records also have the author and the note, unless the cluster is unavailable when they are looked up. After a lost connection, the watch resumes without missing or repeating a change. Exits with code 0 when the reader of a pipe exits, and with code 8 if the history that it needs has been compacted.

COMMAND is run directly, not by a shell, after each change has been printed without its value. Runs never overlap. The command receives the value on stdin, and the change in METASTORE_WATCH_EVENT_TYPE (PUT or DELETE), METASTORE_WATCH_KEY, METASTORE_WATCH_VALUE and METASTORE_WATCH_REVISION. The same variables exist with the prefix ETCD_WATCH_, with strings in quotes as in etcdctl. A variable is unset if it would exceed 128 KiB or, without quotes, would contain a NUL byte or invalid UTF-8.

With --debounce and --initial, COMMAND also runs if there are no keys. The event type is then SYNC, and there is no key or value.

A failed run is reported, and the watch continues. With --once or --until-rev, the exit code is that of the last failed run.

--timeout applies only until the server has accepted the watch.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> config/ --prefix",
    "<%= config.bin %> <%= command.id %> config/ --prefix --initial -o jsonl | jq .",
    "<%= config.bin %> <%= command.id %> jobs/next --once --events put",
    "<%= config.bin %> <%= command.id %> config/ --prefix --rev 1 --until-rev 500",
    "<%= config.bin %> <%= command.id %> config/app --debounce 1s -- systemctl reload app",
  ];
  static override args = {
    key: keyArg,
    rangeEnd: keyArgument({
      description: "Watch the keys from KEY up to, but not including, this key.",
    }),
  };
  static override flags = {
    ...targetFlags,
    ...pointFlags("Start with the changes"),
    prev: Flags.boolean({
      description: "Also print the previous value with each change, unless there is a COMMAND.",
      aliases: ["prev-kv"],
    }),
    initial: Flags.boolean({
      description: "Print the current keys first, then the changes that follow.",
      exclusive: ["rev", "at"],
    }),
    events: Flags.string({
      description: 'Print only these event types: "put", "delete" or "put,delete".',
      helpValue: "<kinds>",
    }),
    once: Flags.boolean({ description: "Exit after the first change." }),
    "until-rev": wholeNumberFlag(
      "Exit once all changes up to this revision have been printed.",
      "<revision>",
    ),
    control: Flags.boolean({
      description: "Also print status records for the watch: sync, progress and reconnect.",
    }),
    debounce: Flags.string({
      description:
        "Run COMMAND only for the last change, once no change has arrived for this long. A change waits at most five times as long, or 1s if that is more.",
      helpValue: "<duration>",
    }),
  };

  #runner: ChangeRunner | undefined;

  protected override async execute(): Promise<void> {
    const { own, command } = splitCommand(this.argv, Watch);
    const parsed = await this.parse(Watch, own);
    const { args, flags } = parsed;
    const use = { name: "watch", key: args.key, parsed } as const;
    const out = this.outputFor(flags);
    const debounceMs = flags.debounce === undefined ? undefined : parseDuration(flags.debounce);
    if (command !== undefined) {
      this.#runner = new ChangeRunner(command, await childEnvironment(flags, process.env), debounceMs, out);
      await this.#runner.finishAfter(this.#watch(args, flags, out, use));
    } else if (debounceMs === undefined) await this.#watch(args, flags, out, use);
    else
      throw new UsageError(
        "--debounce requires a command",
        `${commandText("watch", "KEY", ["--debounce", "1s"])} -- COMMAND`,
      );
  }

  protected override async dispose(): Promise<void> {
    await Promise.all([this.#runner?.stop(), super.dispose()]);
  }

  async #watch(args: WatchArgs, flags: WatchFlags, out: Output, use: KeyUse): Promise<void> {
    const only = flags.events === undefined ? undefined : toOnly(flags.events);
    const connected = await this.connect(flags);
    await this.exitWhenPipeCloses();
    const target = toTarget(connected.library, args.key, args.rangeEnd, flags);
    this.pastRange = Buffer.isBuffer(target) ? rangeOfKey(target) : (target as KeyRange);
    const printer = new WatchPrinter(out, connected, flags.control, this.#runner);
    const startRevision = flags.initial
      ? await printInitial(connected, target, printer, only, this.#runner)
      : await firstRevisionOf(connected, target, flags);
    const untilRevision = flags["until-rev"];
    if (isBeyond(startRevision, untilRevision)) return;
    const watcher = connected.client.watch(target, {
      previous: flags.prev && this.#runner === undefined,
      // `accepted` and `reportConnection` report the failures.
      onRetry: () => undefined,
      ...(startRevision === undefined ? {} : { startRevision }),
      ...(only === undefined ? {} : { only }),
    });
    reportConnection(out, printer, watcher);
    const revision = await accepted(watcher, connected);
    if (target === args.key) await noticePrefix(connected, out, use);
    const firstRevision = startRevision ?? revision + 1;
    if (isBeyond(firstRevision, untilRevision)) return;
    out.remark(`watching from revision ${firstRevision}; press Ctrl-C to stop`);
    await (untilRevision === undefined
      ? printEvents(printer, watcher, flags.once)
      : printUntil(printer, watcher, untilRevision, flags.once));
  }
}

/** Returns the revision of the first change to print. The revision of a time was committed before that time. */
async function firstRevisionOf({ client }: Connected, target: KeyTarget, { rev, at }: WatchFlags) {
  if (at === undefined) return rev;
  return 1 + (await revisionSince(client, target, at).catch((error) => explainCompacted(client, error)));
}

/** Returns whether the start revision is past --until-rev, so that there is nothing to print. */
function isBeyond(first: number | undefined, until: number | undefined): boolean {
  return first !== undefined && until !== undefined && first > until;
}

function toOnly(text: string): WatchOptions["only"] {
  const kinds = new Set(text.split(",").map((kind) => kind.trim()));
  for (const kind of kinds) {
    if (kind !== "put" && kind !== "delete") {
      throw new UsageError(
        `unknown event type ${JSON.stringify(kind)}`,
        'specify the event types as "put", "delete" or "put,delete"',
      );
    }
  }
  if (kinds.size === 2) return undefined;
  return kinds.has("put") ? "put" : "delete";
}

/**
 * Prints the keys that currently exist in the watched range. Returns the revision at which the watch must
 * start in order to report every later change.
 */
async function printInitial(
  { client }: Connected,
  target: KeyTarget,
  printer: WatchPrinter,
  only: WatchOptions["only"],
  runner: ChangeRunner | undefined,
): Promise<number> {
  const { kvs, header } = await client.kv.range(target, { sort: { by: "mod", order: "ascend" } });
  if (only !== "delete")
    await printer.events(
      kvs.map((kv) => ({ type: "put", key: kv.keyString(), kv, previous: undefined, revision: kv.revision })),
    );
  if (only === "delete" || kvs.length === 0) await runner?.addEmptyRange(header.revision);
  await printer.control({ type: "sync", revision: header.revision });
  return header.revision + 1;
}

/**
 * Waits until the server has created the watch. Rejects after the timeout, or sooner if the number of
 * connection failures reaches the number of endpoints.
 */
function accepted(watcher: Watcher, { client, timeoutMs }: Connected): Promise<number> {
  let failures = 0;
  return new Promise((resolve, reject) => {
    const onDisconnected = (error: MetaStoreError): void => {
      // An election may be in progress, or a new connection may reach a member that has a leader.
      if (error.etcdCode !== "noLeader") failures += 1;
      if (failures >= client.endpoints.length) reject(error);
    };
    watcher.on("disconnected", onDisconnected);
    const timer = setTimeout(() => {
      const message = `${client.endpoints.join(", ")} did not accept the watch within ${formatDuration(timeoutMs)}`;
      reject(new CommandError("UNAVAILABLE", exitCode.unavailable, message, quorumHint()));
    }, timeoutMs);
    watcher.created.then(resolve, reject).finally(() => {
      clearTimeout(timer);
      watcher.off("disconnected", onDisconnected);
    });
  });
}

function reportConnection(out: Output, printer: WatchPrinter, watcher: Watcher): void {
  let isCreated = false;
  let isLost = false;
  watcher.on("created", () => {
    if (isLost) out.notice("reconnected");
    isCreated = true;
    isLost = false;
  });
  watcher.on("disconnected", (error) => {
    if (!isCreated) return;
    if (!isLost) out.notice(`lost the connection to ${error.endpoint}: ${error.message}; reconnecting`);
    isLost = true;
    void printer.control({ type: "reconnect", endpoint: error.endpoint, reason: error.message });
  });
  watcher.on("progress", (revision) => void printer.control({ type: "progress", revision }));
}

async function printEvents(printer: WatchPrinter, watcher: Watcher, isOnce: boolean): Promise<void> {
  for await (const events of watcher.batches()) {
    await printer.events(isOnce ? events.slice(0, 1) : events);
    if (isOnce) return;
  }
}

/**
 * Prints the watch's events up to and including `revision`. Stops when a later event or a progress
 * notification shows that no more such events will come.
 */
async function printUntil(
  printer: WatchPrinter,
  watcher: Watcher,
  revision: number,
  isOnce: boolean,
): Promise<void> {
  watcher.on("progress", (reached) => {
    if (reached >= revision) watcher.cancel();
  });
  let failure: MetaStoreError | undefined;
  watcher.on("unconfirmed", (error) => {
    failure = error;
    watcher.cancel();
  });
  const timer = setInterval(() => watcher.requestProgress(), progressIntervalMs);
  watcher.requestProgress();
  try {
    for await (const events of watcher.batches()) {
      const due = events.filter((event) => event.revision <= revision);
      await printer.events(isOnce ? due.slice(0, 1) : due);
      if (isOnce || due.length < events.length) return;
    }
    if (failure !== undefined) throw failure;
  } finally {
    clearInterval(timer);
  }
}

/** Prints the events of a watch as JSON lines or as tab-separated lines, such as PUT<TAB>KEY<TAB>VALUE. */
class WatchPrinter {
  readonly #out: Output;
  readonly #connected: Connected;
  readonly #stamps: StampReader;
  readonly #hasControl: boolean;
  readonly #runner: ChangeRunner | undefined;

  /**
   * Creates a printer for the events of a watch.
   * @param runner - Receives each change after it is printed. The output then has no values, because it is often the
   *   log of a service.
   */
  constructor(out: Output, connected: Connected, hasControl: boolean, runner: ChangeRunner | undefined) {
    this.#runner = runner;
    this.#out = out;
    this.#connected = connected;
    this.#stamps = new StampReader(connected.client);
    this.#hasControl = hasControl;
  }

  /** Prints events. Their authors are looked up together, so the lookups per second do not grow with the load. */
  async events(events: readonly WatchEvent[]): Promise<void> {
    const stamps = await this.#stampsOf(events);
    for (const [index, event] of events.entries()) {
      const stamp = stamps[index] ?? {};
      if (this.#out.isJson) await this.#out.record({ ...this.#eventRecord(event), ...stamp });
      else await this.#eventLine(event, byText(stamp));
      await this.#runner?.add(event);
    }
  }

  /** Returns no stamps for the simple format, and none if the lookup fails, because a watch outlasts outages. */
  async #stampsOf(events: readonly WatchEvent[]): Promise<JsonStamp[]> {
    if (this.#out.format === "simple") return [];
    return this.#stamps.read(events.map(({ kv, revision }) => ({ key: kv.key, revision }))).catch((error) => {
      if (!(error instanceof this.#connected.library.MetaStoreError)) throw error;
      return [];
    });
  }

  #eventRecord(event: WatchEvent): JsonRecord {
    if (this.#runner === undefined) return toEventRecord(event, { revealsSecrets: true });
    return event.type === "put" ? toPutRecord(event.kv, { isKeysOnly: true }) : toEventRecord(event);
  }

  async #eventLine(event: WatchEvent, by: string): Promise<void> {
    const hasValue = event.type === "put" && this.#runner === undefined;
    const value = hasValue ? `\t${toLine(event.kv.value)}` : "";
    const previous = event.previous === undefined ? "" : `\tprev ${toLine(event.previous.value)}`;
    const author = by && `\t${by}`;
    await this.#out.line(`${event.type.toUpperCase()}\t${keyText(event.kv.key)}${value}${previous}${author}`);
  }

  /**
   * Prints a status line of the watch command, such as a progress notification or a reconnection. Prints
   * nothing unless `--control` is set.
   */
  async control(record: JsonRecord): Promise<void> {
    if (!this.#hasControl) return;
    if (this.#out.isJson) await this.#out.record(record);
    else {
      const { type, ...fields } = record;
      const text = Object.entries(fields).map(([name, value]) => `${name}=${String(value)}`);
      await this.#out.line(`${String(type).toUpperCase()}\t${text.join("\t")}`);
    }
  }
}
