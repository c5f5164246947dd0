/** Implements `metastore cert export`, which writes a client certificate in the format that browsers import. */

import { Args, Flags } from "@oclif/core";
import { exportCertificate } from "../../cli/certs/index.ts";
import { BaseCommand } from "../../cli/framework/index.ts";

export default class CertExport extends BaseCommand {
  static override summary = "Write a client certificate as a PKCS#12 file for a browser.";
  static override description =
    `Writes NAME.pem and NAME.key to NAME.p12, with mode 0600, and prints the random password that protects the file. Import the file into your browser to open the console of a cluster that requires client certificates.

The password is not stored. If you lose it, run this command again, which replaces the file.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> admin",
    "<%= config.bin %> <%= command.id %> alice --dir certificates",
  ];
  static override args = {
    name: Args.string({
      required: true,
      ignoreStdin: true,
      description: "The name that was given to cert init.",
    }),
  };
  static override flags = {
    dir: Flags.string({ description: "Directory of the certificates.", helpValue: "<dir>", default: "." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(CertExport);
    const out = this.outputFor(flags);
    const { path, password } = await exportCertificate(args.name, flags.dir);
    if (out.isJson) return await out.json({ file: path, password });
    out.notice(`Wrote ${path}. Import it into your browser with this password:`);
    await out.line(password);
  }
}
