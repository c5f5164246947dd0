/** Implements `metastore cert revoke`, which adds the certificates of a member or client to the revocation list. */

import { Args, Flags } from "@oclif/core";
import { revokeCertificates } from "../../cli/certs/index.ts";
import { BaseCommand, countText } from "../../cli/framework/index.ts";

export default class CertRevoke extends BaseCommand {
  static override summary = "Revoke the certificates of a client or member.";
  static override description =
    `Adds every certificate that cert init has issued for NAME in this directory to the revocation list ca.crl, including those that a renewal has replaced. A certificate that you issue for NAME afterwards is valid. Does not contact a server.

Copy ca.crl to every member, over the file that --client-crl-file and --peer-crl-file name. Within two seconds, and without a restart, the member closes the connections of revoked certificates and rejects new ones. The password and the tokens of a user with that name remain valid.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> webapp",
    "<%= config.bin %> <%= command.id %> n3 --dir certificates",
  ];
  static override args = {
    name: Args.string({
      required: true,
      ignoreStdin: true,
      description: "The name that was given to cert init.",
    }),
  };
  static override flags = {
    dir: Flags.string({
      description: "Directory of the CAs and certificates.",
      helpValue: "<dir>",
      default: ".",
    }),
  };

  /** Delays the command's exit, even after Ctrl-C, so that no temporary file blocks the next revocation. */
  protected override async dispose(): Promise<void> {
    await this.work?.catch(() => undefined);
  }

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(CertRevoke);
    const out = this.outputFor(flags);
    const { path, serials } = await revokeCertificates(args.name, flags.dir);
    if (out.isJson) return await out.json({ name: args.name, crl: path, serials });
    await out.line(`Revoked ${countText(serials.length, "certificate")} of ${args.name} in ${path}.`);
    out.notice(
      `Copy ${path} to every member, over the file that its crl-file settings name (with systemd: /var/lib/metastore/ca.crl). No restart is needed. If ${args.name} is a member that stays in the cluster, give it new certificates first.`,
    );
  }
}
