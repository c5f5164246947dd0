/**
 * Implements `metastore cert init`, which creates the certificate authorities and TLS certificates for a
 * cluster.
 */

import { Args, Flags } from "@oclif/core";
import { makeCertificates } from "../../cli/certs/index.ts";
import { BaseCommand, parseOwner } from "../../cli/framework/index.ts";

export default class CertInit extends BaseCommand {
  static override strict = false;
  static override summary = "Create the certificate authorities (CAs) and certificates of a cluster.";
  static override description =
    `NAME=HOST creates two certificates for a member: NAME.pem for its client URLs and NAME-peer.pem for its peer URLs, each with a .key file. HOST is the address or name in those URLs; separate several with commas. NAME alone creates NAME.pem for a client.

The client CA (ca.pem) signs NAME.pem, and the peer CA (peer-ca.pem) signs NAME-peer.pem, so that a client cannot act as a member. An existing CA is reused and never replaced. Keep ca.key and peer-ca.key away from the members, because they can sign further certificates.

The command also creates ca.crl, an empty revocation list for --client-crl-file and --peer-crl-file, and records each certificate in ca.issued, so that cert revoke finds it later. It adds the keys to the .gitignore file of the directory.

Running members reload their certificates automatically. To renew certificates, run this command again with --overwrite.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 admin",
    "<%= config.bin %> <%= command.id %> n4=n4.example,10.0.0.4 --dir certificates",
    "<%= config.bin %> <%= command.id %> n1=10.0.0.1 --overwrite --days 365",
  ];
  static override args = {
    names: Args.string({
      required: true,
      ignoreStdin: true,
      description: "One or more certificates to create: NAME=HOST[,HOST] for a member, NAME for a client.",
    }),
  };
  static override flags = {
    dir: Flags.string({
      description: "Directory for the CAs and certificates.",
      helpValue: "<dir>",
      default: ".",
    }),
    days: Flags.integer({
      description: "Validity of the certificates in days, at most 3650. They never outlive their CA.",
      helpValue: "<count>",
      default: 730,
      min: 1,
      max: 3_650,
    }),
    overwrite: Flags.boolean({ description: "Replace existing certificates. A CA is never replaced." }),
  };

  /**
   * Delays the command's exit, even after Ctrl-C, until all certificate and key files are written. Otherwise
   * a private key could be left without its certificate.
   */
  protected override async dispose(): Promise<void> {
    await this.work?.catch(() => undefined);
  }

  protected override async execute(): Promise<void> {
    const { argv, flags } = await this.parse(CertInit);
    const out = this.outputFor(flags);
    const owners = (argv as string[]).map(parseOwner);
    const {
      ca: clientCa,
      peerCa,
      certificates,
    } = await makeCertificates(owners, {
      folder: flags.dir,
      days: flags.days,
      isOverwriting: flags.overwrite,
    });
    const dateOf = ({ expiresWallMs }: { readonly expiresWallMs: number }): string =>
      new Date(expiresWallMs).toISOString().slice(0, 10);
    if (out.isJson) {
      const recordOf = (ca: typeof clientCa) => ({ cert: ca.certPath, isNew: ca.isNew, ends: dateOf(ca) });
      await out.json({
        authority: recordOf(clientCa),
        ...(peerCa && { peerAuthority: recordOf(peerCa) }),
        certificates: certificates.map((each) => ({
          name: each.name,
          hosts: [...each.hosts],
          cert: each.certPath,
          key: each.keyPath,
          ends: dateOf(each),
        })),
      });
      return;
    }
    const cas = peerCa === undefined ? [clientCa] : [clientCa, peerCa];
    const written = [...cas.filter(({ isNew }) => isNew), ...certificates];
    const rows = written.map((each) => [
      each.certPath,
      each.keyPath,
      each.hosts.join(",") || "-",
      dateOf(each),
    ]);
    await out.table(["CERTIFICATE", "KEY", "HOSTS", "EXPIRES"], rows);
    const keys = cas.map(({ keyPath }) => keyPath).join(" and ");
    out.remark(`keep ${keys} away from the members: a CA key can sign further certificates`);
  }
}
