/** Implements `metastore export`, which writes the keys under a prefix to stdout, a file or a directory. */

import { Flags } from "@oclif/core";
import { ConnectedCommand, countText, wholeNumberFlag } from "../cli/index.ts";
import { withProgress } from "../cli/terminal/progress.ts";
import {
  exportToFile,
  exportToStdout,
  formatOfFile,
  textFormats,
  writeDirectory,
} from "../cli/transfer/index.ts";
import { limits } from "../lib/limits.ts";

export default class Export extends ConnectedCommand {
  static override summary = "Write the keys under a prefix, at one revision, in a form that import reads.";
  static override description =
    `The default format, jsonl, has one record per key and can represent any bytes. json and yaml map each key to its value. env and --dir name each key by its part after the prefix. The export fails if its format cannot represent a key or value.

If the export fails, stdout ends with a syntax error, --file is left unchanged, and --dir contains a file named %incomplete. Import also detects an export that was cut off. An export has no history, leases or users; for a backup, use snapshot save.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> --prefix /config/ > config.jsonl",
    "<%= config.bin %> <%= command.id %> --prefix /config/ --file config.yaml",
    "<%= config.bin %> <%= command.id %> --prefix /config/app/ --format env",
    "<%= config.bin %> <%= command.id %> --prefix /config/ --dir config",
  ];
  static override flags = {
    prefix: Flags.string({
      description: "Export the keys that start with this text. Default: all keys.",
      helpValue: "<prefix>",
    }),
    format: Flags.option({
      options: textFormats,
      description:
        "Format of the export. Default: chosen by the extension of --file, or by --output when writing to stdout; otherwise jsonl.",
    })(),
    file: Flags.string({
      char: "f",
      description: "Write to this file, with mode 0600, instead of stdout.",
      helpValue: "<file>",
    }),
    dir: Flags.string({
      description:
        "Write one file per key into this new or empty directory. --prefix must be empty or end with a slash.",
      helpValue: "<directory>",
      exclusive: ["file", "format"],
    }),
    rev: wholeNumberFlag("Export the keys as they were at this revision.", "<revision>"),
  };

  protected override readsPastRevisions = true;

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Export);
    const out = this.outputFor(flags);
    const file = flags.file === "-" ? undefined : flags.file;
    const isStdout = file === undefined && flags.dir === undefined;
    this.exitsOnBrokenPipe = isStdout;
    const prefix = Buffer.from(flags.prefix ?? "");
    const { client, library } = await this.connect(flags, { responseBytesMax: limits.bulkResponseBytesMax });
    const summary = { revision: 0, count: 0 };
    await withProgress(out, "exporting", async (progress) => {
      async function* kvs() {
        for await (const page of client.list(library.prefix(prefix), { revision: flags.rev ?? 0 }).pages()) {
          summary.revision = page.revision;
          summary.count = progress.total = page.count;
          yield* page.kvs;
          if (!(isStdout && out.isTerminal)) progress.advance(page.kvs.length);
        }
      }
      if (flags.dir !== undefined) return writeDirectory(flags.dir, prefix, kvs());
      if (file !== undefined) {
        return exportToFile(file, {
          kvs: kvs(),
          prefix,
          format: flags.format ?? formatOfFile(file) ?? "jsonl",
        });
      }
      const ofOutput = out.isYaml ? "yaml" : out.format === "json" ? "json" : "jsonl";
      return exportToStdout(out, { kvs: kvs(), prefix, format: flags.format ?? ofOutput });
    });
    if (out.isJson && !isStdout) await out.json(summary);
    out.remark(`exported ${countText(summary.count, "key")} · rev ${summary.revision}`);
  }
}
