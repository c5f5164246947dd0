/** Formats the output of `metastore watch`. */

import type { KeyValue, WatchEvent } from "../../client/index.ts";
import { toLine } from "./escape.ts";
import { type JsonRecord, toEventRecord, toPutRecord } from "./json-records.ts";
import type { Output } from "./output.ts";

type ChangeListener = (change: Pick<WatchEvent, "type" | "kv">) => Promise<void>;

/** Prints the events of a watch as JSON lines or as tab-separated lines, such as PUT<TAB>KEY<TAB>VALUE. */
export class WatchPrinter {
  readonly #out: Output;
  readonly #hasControl: boolean;
  readonly #onPrinted: ChangeListener | undefined;

  /**
   * Creates a printer for the events of a watch.
   * @param onPrinted - Called after each change is printed. Printing resumes when the returned promise
   *   resolves.
   */
  constructor(out: Output, hasControl: boolean, onPrinted?: ChangeListener) {
    this.#onPrinted = onPrinted;
    this.#out = out;
    this.#hasControl = hasControl;
  }

  /** Prints a key-value pair that existed when the watch started. */
  async initial(kv: KeyValue): Promise<void> {
    if (this.#out.isJson) await this.#out.record(toPutRecord(kv));
    else await this.#out.line(`PUT\t${toLine(kv.key)}\t${toLine(kv.value)}`);
    await this.#onPrinted?.({ type: "put", kv });
  }

  async event(event: WatchEvent): Promise<void> {
    if (this.#out.isJson) await this.#out.record(toEventRecord(event));
    else await this.#eventLine(event);
    await this.#onPrinted?.(event);
  }

  async #eventLine(event: WatchEvent): Promise<void> {
    const value = event.type === "put" ? `\t${toLine(event.kv.value)}` : "";
    const previous = event.previous === undefined ? "" : `\tprev ${toLine(event.previous.value)}`;
    await this.#out.line(`${event.type.toUpperCase()}\t${toLine(event.kv.key)}${value}${previous}`);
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
