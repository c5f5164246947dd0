/** Implements `metastore archive status`, which shows the periods that can be restored. */

import { Args, Flags } from "@oclif/core";
import { printStatus, readCatalog } from "../../cli/archive/index.ts";
import { openStore } from "../../cli/archive/store/index.ts";
import { BaseCommand, parseDuration } from "../../cli/framework/index.ts";

export default class ArchiveStatus extends BaseCommand {
  static override summary =
    "Show the timelines and periods that can be restored, and check that the archive is current.";
  static override description =
    `Needs neither the cluster nor the secret key, because it reads only the names and sizes of the objects. To check their contents, use archive verify.

The exit code is 2 if a chain needs a later release, 3 if the archive is empty, 6 if its newest point is older than --max-age, and 74 if an object is missing or has the wrong size. A gap between two chains is shown, but is not an error.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> s3://bucket/prod",
    "<%= config.bin %> <%= command.id %> /mnt/archive --max-age 5m --json",
  ];
  static override args = {
    url: Args.string({
      required: true,
      ignoreStdin: true,
      description: "The archive: a directory or s3://BUCKET/PATH.",
    }),
  };
  static override flags = {
    "max-age": Flags.string({
      description: "Fail if the newest point is older than this. It must exceed the archiver's --interval.",
      helpValue: "<duration>",
      default: "1m",
    }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(ArchiveStatus);
    const ageMsMax = parseDuration(flags["max-age"]);
    const catalog = await readCatalog(await openStore(args.url, { access: "read" }));
    await printStatus(this.outputFor(flags), catalog, { nowMs: Date.now(), ageMsMax });
  }
}
