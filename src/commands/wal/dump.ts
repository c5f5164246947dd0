/** Implements `metastore wal dump`, which prints the entries in the write-ahead log of a data directory. */

import { Flags } from "@oclif/core";
import { BaseCommand, type Output } from "../../cli/framework/index.ts";
import { toLine } from "../../cli/framework/output/escape.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import { holdsSecret } from "../../lib/text/kubernetes-secret.ts";
import type { DumpedEntry, WalDump } from "../../server/index.ts";

export default class WalDumpCommand extends BaseCommand {
  static override summary = "Print the write-ahead log of a data directory.";
  static override description =
    `Prints one line for each entry that the log files still contain: index, term, status, kind and arguments. It does not lock or change the directory, and contacts no server. Stop the member first, or use a copy: a log that is being written can appear corrupt. Exits with code 74 if the log is corrupt.

The status is "committed", "unknown", "skipped:repeated" (a second copy of a command) or "skipped:outdated" (proposed by a member that has since restarted or been removed). A member records a commit only with a later write to its log, so the last entries are usually "unknown" (in JSON, committed is null) even if they were committed and acknowledged. The state machine does not execute skipped commands. A committed command may still have failed, for example because its lease did not exist. If earlier entries are missing from the log, skips that depend on them are not detected, and a notice says so.

Text output shortens values to 64 bytes. -o json and -o jsonl contain whole requests in the format of etcd's JSON gateway, with keys and values in base64. Password hashes, token signing keys and Kubernetes Secrets are never printed, but other stored values are.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> --data-dir n1.metastore | tail",
    "<%= config.bin %> <%= command.id %> --data-dir n1.metastore | grep key=config/mode",
    `<%= config.bin %> <%= command.id %> --data-dir n1.metastore -o jsonl | jq 'select(.kind == "memberChange")'`,
  ];
  static override flags = {
    "data-dir": Flags.string({
      required: true,
      description: "Data directory of the member.",
      helpValue: "<dir>",
    }),
    "wal-dir": Flags.string({
      description: "Separate WAL directory of the member. Default: the one that the member last used.",
      helpValue: "<dir>",
    }),
  };

  protected override exitsOnBrokenPipe = true;

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(WalDumpCommand);
    const out = this.outputFor(flags);
    const server = await import("../../server/index.ts");
    const stored = await server.dumpWal(new NodeFs(), flags["data-dir"], flags["wal-dir"]);
    const dump = { ...stored, entries: Iterator.from(stored.entries).map(withoutSecrets) };
    if (!dump.complete) {
      out.notice(
        "Earlier entries of this log were replaced by a snapshot, so some commands that the member skipped (such as duplicates) may be shown as committed.",
      );
    }
    if (out.isYaml) await printYaml(out, dump);
    else if (out.format === "json") await printDocument(out, dump);
    else if (out.format === "jsonl") for (const entry of dump.entries) await out.record({ ...entry });
    else for (const entry of dump.entries) await out.line(entryLine(entry));
    out.remark(`member ${dump.memberId} · cluster ${dump.clusterId} · commit index ${dump.commitIndex}`);
  }
}

/**
 * Prints the contents of a write-ahead log as one JSON document. It is written entry by entry, because the whole
 * document can exceed the maximum length of a string.
 */
async function printDocument(out: Output, { entries, ...header }: WalDump): Promise<void> {
  await out.line(`${JSON.stringify(header).slice(0, -1)},"entries":[`);
  let separator = "";
  for (const entry of entries) {
    await out.bytes(separator);
    await out.record({ ...entry });
    separator = ",";
  }
  await out.line("]}");
}

/** Prints the contents of a write-ahead log as one YAML document, writing it entry by entry. */
async function printYaml(out: Output, { entries, ...header }: WalDump): Promise<void> {
  const { toYaml } = await import("../../lib/text/yaml.ts");
  await out.json(header);
  let heading = "entries:\n";
  for (const entry of entries) {
    await out.bytes(heading + toYaml([entry]));
    heading = "";
  }
  if (heading !== "") await out.line("entries: []");
}

function entryLine({
  index,
  term,
  committed,
  skipped,
  kind,
  user,
  author,
  unverifiedName,
  note,
  operation,
  request,
}: DumpedEntry): string {
  const status = committed ? (skipped === undefined ? "committed" : `skipped:${skipped}`) : "unknown";
  const fields = requestText({ ...request, user, author, unverifiedName, note, operation });
  return [index, term, status, kind, fields].join("\t").trimEnd();
}

/** Maximum number of bytes of a value that `wal dump` prints in its text output. */
const VALUE_BYTES_MAX = 64;

/** The fields that etcd's JSON gateway encodes in base64. */
const bytesFields = new Set(["key", "range_end", "value"]);

/**
 * Formats a request in the format of etcd's JSON gateway as one line of `name=value` pairs. Keys and values
 * are decoded from base64, and long values are truncated.
 */
export function requestText(request: object): string {
  return Object.entries(request)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${fieldText(name, value)}`)
    .join(" ");
}

function fieldText(name: string, value: unknown): string {
  if (Array.isArray(value)) return `[${value.map((item) => fieldText(name, item)).join(" ")}]`;
  if (typeof value === "object" && value !== null) return `{${requestText(value)}}`;
  const bytes = Buffer.from(String(value), bytesFields.has(name) ? "base64" : "utf8");
  const isCut = name === "value" && bytes.length > VALUE_BYTES_MAX;
  const text = toLine(isCut ? bytes.subarray(0, VALUE_BYTES_MAX) : bytes);
  const quoted = /^[^ "=[\]{}]+$/.test(text) ? text : `"${text.replaceAll('"', '\\"')}"`;
  return isCut ? `${quoted}...(${bytes.length} bytes)` : quoted;
}

/** Replaces each value in a request of the gateway's format that holds a Kubernetes Secret. */
function withoutSecrets<Part>(part: Part): Part {
  if (Array.isArray(part)) return part.map(withoutSecrets) as Part;
  if (typeof part !== "object" || part === null) return part;
  const fields = Object.entries(part).map(([name, value]) =>
    name === "value" &&
    typeof value === "string" &&
    holdsSecret(Buffer.from(value, "base64").toString("latin1"))
      ? ["valueHidden", true]
      : [name, withoutSecrets(value)],
  );
  return Object.fromEntries(fields);
}
