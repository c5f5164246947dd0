/** Prints the revisions that `log` lists, in each output format. */

import { Chalk, type ChalkInstance } from "chalk";
import { countText } from "../../lib/text/format.ts";
import { diffText } from "../history/differences.ts";
import { keyText, toJsonField } from "../output/escape.ts";
import { type JsonRecord, toPutRecord } from "../output/json-records.ts";
import { ListPrinter } from "../output/list-printer.ts";
import type { Output } from "../output/output.ts";
import { authorText, noteText, revisionText } from "../output/stamp-text.ts";
import type { LogEntry, LogReader } from "./log-reader.ts";
import {
  type Change,
  changeTypes,
  type Detail,
  type RevisionSummary,
  summaryKeysMax,
} from "./revision-summary.ts";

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
    const { summary } = entry;
    const groups = this.#options.detail === "summary" ? [summary.changes] : this.#reader.allChanges(summary);
    let omitted = summary.changes.length + summary.omitted;
    let heading = this.#heading(entry);
    for await (const changes of groups) {
      omitted -= changes.length;
      if (!this.#out.isJson) await this.#out.bytes(heading + this.#body(entry, changes));
      else if (this.#options.isEndless) await this.#out.record(this.#record(entry, changes, omitted));
      else await this.#list.add(this.#record(entry, changes, omitted), "");
      heading = "";
    }
  }

  /** Ends a JSON or YAML document with `fields`. */
  end(fields: JsonRecord): Promise<void> {
    return this.#list.end(fields);
  }

  #record({ summary, stamp }: LogEntry, changes: readonly Change[], omitted: number): JsonRecord {
    const states = ({ before, after }: Change) => ({
      before: before ? toPutRecord(before) : null,
      after: after ? toPutRecord(after) : null,
    });
    return {
      revision: summary.revision,
      ...stamp,
      counts: summary.counts,
      ...toJsonField("commonPrefix", summary.commonPrefix),
      changes: changes.map((change) => ({
        type: change.type,
        ...toJsonField("key", change.key),
        ...(this.#options.detail === "patch" && states(change)),
      })),
      omitted,
    };
  }

  #heading(entry: LogEntry): string {
    const { summary, stamp } = entry;
    if (this.#out.format === "table") return `${this.#chalk.bold(revisionText(summary.revision, stamp))}\n`;
    return this.#options.detail === "keys" ? "" : row(entry, summaryText(summary));
  }

  #body(entry: LogEntry, changes: readonly Change[]): string {
    const { summary } = entry;
    const { detail, keysCommand } = this.#options;
    if (detail === "patch") return changes.map((change) => this.#patch(summary.revision, change)).join("");
    if (this.#out.format !== "table")
      return detail === "keys" ? changes.map((change) => row(entry, changeText(change))).join("") : "";
    const lines = changes.map(({ type, key }) => `${this.#chalk[changeColors[type]](type)} ${keyText(key)}`);
    if (detail === "summary" && summary.omitted > 0) {
      lines.push(`and ${summary.omitted} more (in total: ${countsText(summary)})`);
      lines.push(this.#chalk.dim(`list all: ${keysCommand(summary.revision)}`));
    }
    return lines.map((line) => `    ${line}\n`).join("");
  }

  #patch(revision: number, change: Change): string {
    const { type, key, before, after } = change;
    if (type !== "created" && before === undefined)
      return `${changeText(change)}, whose previous value has been compacted\n`;
    const options = { from: revision - 1, to: revision, isColored: this.#out.isColored };
    const text = diffText({ key, before, after }, options);
    return text || `${changeText(change)}, with the same value\n`;
  }
}

function row({ summary, stamp }: LogEntry, text: string): string {
  return `${[summary.revision, stamp.time ?? "-", authorText(stamp), noteText(stamp) || "-", text].join("\t")}\n`;
}

function changeText({ type, key }: Change): string {
  return `${type} ${keyText(key)}`;
}

/** Returns a phrase such as "created 1 key and deleted 20 keys under config/". */
function countsText({ counts, commonPrefix }: RevisionSummary): string {
  const parts = changeTypes.flatMap((type) =>
    counts[type] ? `${type} ${countText(counts[type], "key")}` : [],
  );
  return parts.join(" and ") + (commonPrefix.length === 0 ? "" : ` under ${keyText(commonPrefix)}`);
}

function summaryText(summary: RevisionSummary): string {
  const named = summary.changes.slice(0, summaryKeysMax);
  if (named.length === summary.changes.length + summary.omitted) return named.map(changeText).join(", ");
  return `${countsText(summary)}: ${named.map(({ key }) => keyText(key)).join(", ")}, ...`;
}
