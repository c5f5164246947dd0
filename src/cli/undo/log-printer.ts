/** Prints the revisions that `log` lists, in each output format. */

import { Chalk, type ChalkInstance } from "chalk";
import type { Version } from "../../history/index.ts";
import { hasObjectView, objectNameOf } from "../../kubernetes/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { changeCountOf, SAMPLE_KEYS_MAX } from "../../undo/index.ts";
import { keyText, toJsonField } from "../framework/output/escape.ts";
import { type JsonRecord, toPutRecord } from "../framework/output/json-records.ts";
import { ListPrinter } from "../framework/output/list-printer.ts";
import type { Output } from "../framework/output/output.ts";
import { authorText, noteText, revisionText, timeField } from "../framework/output/stamp-text.ts";
import { diffText, toKeyValue } from "../past/index.ts";
import { changeText, effectWithPlace } from "./change-set-text.ts";
import type { Detail, ListedChange, LogEntry, LogReader } from "./log-reader.ts";

export interface LogPrinterOptions {
  readonly detail: Detail;
  /** Whether the log has no end. JSON is then printed as one record per revision. */
  readonly isEndless: boolean;
  /** Returns the command that lists all keys of a revision. */
  readonly keysCommand: (revision: number) => string;
}

const changeColors = { created: "green", changed: "yellow", deleted: "red" } as const;

export class LogPrinter {
  readonly #out: Output;
  readonly #reader: LogReader;
  readonly #options: LogPrinterOptions;
  readonly #list: ListPrinter;
  readonly #chalk: ChalkInstance;

  constructor(out: Output, reader: LogReader, options: LogPrinterOptions) {
    this.#out = out;
    this.#reader = reader;
    this.#options = options;
    this.#list = new ListPrinter(out, "revisions");
    this.#chalk = new Chalk({ level: out.isColored ? 1 : 0 });
  }

  async print(entry: LogEntry): Promise<void> {
    let omitted = changeCountOf(entry);
    let heading = this.#heading(entry);
    for (const changes of this.#reader.groupsOf(entry)) {
      omitted -= changes.length;
      if (!this.#out.isJson) await this.#out.bytes(heading + (await this.#body(entry, changes)));
      else if (this.#options.isEndless) await this.#out.record(this.#record(entry, changes, omitted));
      else await this.#list.add(this.#record(entry, changes, omitted), "");
      heading = "";
    }
  }

  /** Ends a JSON or YAML document with `fields`. */
  end(fields: JsonRecord): Promise<void> {
    return this.#list.end(fields);
  }

  #record(entry: LogEntry, changes: readonly ListedChange[], omitted: number): JsonRecord {
    return {
      revision: entry.revision,
      ...entry.stamp,
      counts: entry.counts,
      ...toJsonField("commonPrefix", toBytes(entry.commonPrefix as ByteString)),
      changes: changes.map((change) => ({
        type: change.type,
        ...toJsonField("key", toBytes(change.key)),
        ...(this.#options.detail === "patch" && {
          before: stateRecord(change.key, change.before),
          after: stateRecord(change.key, change.after),
        }),
      })),
      omitted,
    };
  }

  #heading(entry: LogEntry): string {
    const [only] = changeCountOf(entry) === 1 ? entry.changes : [];
    const value = (only?.after ?? only?.before)?.value;
    const name = only && value && hasObjectView(only.key, value) && objectNameOf(only.key, value);
    const subject = name ? ` (${keyText(toBytes(name))})` : "";
    if (this.#out.format === "table")
      return `${this.#chalk.bold(revisionText(entry.revision, entry.stamp) + subject)}\n`;
    return this.#options.detail === "keys" ? "" : row(entry, this.#summaryText(entry) + subject);
  }

  #summaryText(entry: LogEntry): string {
    const [first = []] = this.#reader.groupsOf(entry);
    const named = first.slice(0, SAMPLE_KEYS_MAX);
    if (named.length === changeCountOf(entry)) return named.map(changeText).join(", ");
    return `${countsText(entry)}: ${named.map(({ key }) => keyText(toBytes(key))).join(", ")}, ...`;
  }

  async #body(entry: LogEntry, changes: readonly ListedChange[]): Promise<string> {
    const { detail, keysCommand } = this.#options;
    if (detail === "patch")
      return (await Promise.all(changes.map((change) => this.#patch(entry.revision, change)))).join("");
    if (this.#out.format !== "table")
      return detail === "keys" ? changes.map((change) => row(entry, changeText(change))).join("") : "";
    const lines = changes.map(
      ({ type, key }) => `${this.#chalk[changeColors[type]](type)} ${keyText(toBytes(key))}`,
    );
    if (detail === "summary" && changeCountOf(entry) > changes.length) {
      lines.push(`and ${changeCountOf(entry) - changes.length} more (in total: ${countsText(entry)})`);
      lines.push(this.#chalk.dim(`list all: ${keysCommand(entry.revision)}`));
    }
    return lines.map((line) => `    ${line}\n`).join("");
  }

  async #patch(revision: number, change: ListedChange): Promise<string> {
    const { type, key, before, after } = change;
    if (type !== "created" && before === undefined)
      return `${changeText(change)}, whose previous value has been compacted\n`;
    const dropped = [after, before].find((version) => version?.isThinned);
    if (dropped !== undefined)
      return `${changeText(change)}, whose ${dropped === after ? "" : "previous "}value has been ${dropped.isErased ? "erased" : "thinned"}\n`;
    const options = { from: revision - 1, to: revision, isColored: this.#out.isColored };
    const difference = { key: toBytes(key), before: toKeyValue(key, before), after: toKeyValue(key, after) };
    return (await diffText(difference, options)) || `${changeText(change)}, with the same value\n`;
  }
}

function stateRecord(key: ByteString, version: Version | undefined): JsonRecord | null {
  const kv = toKeyValue(key, version);
  if (kv === undefined) return null;
  if (!version?.isThinned) return toPutRecord(kv);
  return {
    ...toPutRecord(kv, { isKeysOnly: true }),
    type: "thinned",
    ...(version.isErased && { isErased: true }),
  };
}

function row({ revision, stamp }: LogEntry, text: string): string {
  return `${[revision, timeField(stamp), authorText(stamp), noteText(stamp) || "-", text].join("\t")}\n`;
}

function countsText(entry: LogEntry): string {
  return effectWithPlace({ ...entry, keyCount: changeCountOf(entry) });
}
