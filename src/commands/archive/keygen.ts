/** Implements `metastore archive keygen`, which creates the key pair that encrypts archives and backups. */

import { Args } from "@oclif/core";
import { createKeyFile } from "../../cli/archive/store/index.ts";
import { BaseCommand } from "../../cli/framework/index.ts";
import { UsageError } from "../../lib/errors.ts";

export default class ArchiveKeygen extends BaseCommand {
  static override summary = "Create a key pair for encrypting archives and backups.";
  static override description =
    `Writes the secret key to FILE, with mode 0600, and prints the public key. An existing file is never replaced. Pass the public key to --encrypt-to, and FILE to --identity. Keys from age-keygen work too.

Nothing can be restored without the secret key. Keep copies of it away from the cluster and the archive; the archiver needs only the public key.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> key.txt",
    "<%= config.bin %> <%= command.id %> key.txt > key.pub",
  ];
  static override args = {
    file: Args.string({
      default: "key.txt",
      ignoreStdin: true,
      description: "File to create for the secret key.",
    }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(ArchiveKeygen);
    const out = this.outputFor(flags);
    if (args.file === "-")
      throw new UsageError("the secret key cannot be written to stdout", "specify a file");
    const publicKey = await createKeyFile(args.file);
    if (out.isJson) return await out.json({ file: args.file, publicKey });
    out.notice(
      `Wrote the secret key to ${args.file}. Keep a copy elsewhere, because nothing can be restored without it.`,
    );
    await out.line(publicKey);
  }
}
