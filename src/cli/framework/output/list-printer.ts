/** Prints a list of any length as it is produced, in the selected output format. */

import { escapeJsonControls } from "./escape.ts";
import type { JsonRecord } from "./json-records.ts";
import type { Output } from "./output.ts";

/**
 * Prints one line per item, or for `-o json` and `-o yaml` one document in which the items are an array. Only
 * the current item is held in memory.
 */
export class ListPrinter {
  readonly #out: Output;
  readonly #field: string;
  #isEmpty = true;

  /**
   * Creates a printer for one list.
   * @param field - The name of the field that holds the list in JSON or YAML output.
   */
  constructor(out: Output, field: string) {
    this.#out = out;
    this.#field = field;
  }

  /** Prints an item: `record` in the structured formats, and otherwise the line `text`. */
  async add(record: JsonRecord, text: string): Promise<void> {
    const out = this.#out;
    const isFirst = this.#isEmpty;
    this.#isEmpty = false;
    if (!out.isJson) return out.line(text);
    if (out.format === "jsonl") return out.record(record);
    if (!out.isYaml) return out.bytes(`${isFirst ? `{"${this.#field}":[` : ","}\n${toJson(record)}`);
    const { toYaml } = await import("../../../lib/text/yaml.ts");
    return out.bytes(`${isFirst ? `---\n${this.#field}:\n` : ""}${toYaml([record])}`);
  }

  /**
   * Ends the printed list. For JSON or YAML output, adds `fields`, which must not be empty, after the list.
   * Prints nothing in the other formats.
   */
  async end(fields: JsonRecord): Promise<void> {
    const out = this.#out;
    if (out.format !== "json") return;
    if (this.#isEmpty) return out.json({ [this.#field]: [], ...fields });
    if (!out.isYaml) return out.bytes(`\n],${toJson(fields).slice(1)}\n`);
    const { toYaml } = await import("../../../lib/text/yaml.ts");
    return out.bytes(toYaml(fields));
  }
}

function toJson(record: JsonRecord): string {
  return escapeJsonControls(JSON.stringify(record));
}
