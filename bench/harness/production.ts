/** The certificates, memory limit and archiver that turn a cluster into the one that docs/operations/deployment.md builds. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { connect } from "../../src/client/index.ts";
import { type CertifiedKey, generateCertificate } from "../../src/tls/index.ts";
import { MemoryCgroup } from "../../test/e2e/memory/cgroup.ts";
import { repositoryRoot } from "../../test/support/harness/index.ts";
import { metastoreCommand, Program } from "../../test/support/harness/program.ts";

const VALIDITY_MS = 86_400_000;

/** Returns the memory limit of a member in the Helm chart. */
export function chartMemoryLimitBytes(): number {
  const values = parse(readFileSync(join(repositoryRoot, "deploy/kubernetes/values.yaml"), "utf8"));
  const limit: string = values.resources.limits.memory;
  const [, count, unit] = /^(\d+)(Mi|Gi)$/.exec(limit) ?? [];
  if (unit === undefined) throw new Error(`expected the chart's memory limit in Mi or Gi, got ${limit}`);
  return Number(count) * 2 ** (unit === "Gi" ? 30 : 20);
}

/** Creates a cgroup with the chart's memory limit. */
export function createMemberCgroup(): MemoryCgroup {
  const limitBytes = chartMemoryLimitBytes();
  try {
    return new MemoryCgroup(limitBytes);
  } catch (cause) {
    throw new Error(
      "cannot limit the memory of the production cluster\nRun as root, on a host that lets this process create memory cgroups.",
      { cause },
    );
  }
}

/** The certificates of one cluster, which are files in its folder. */
export class Certificates {
  readonly #folder: string;
  readonly #issued = new Map<string, CertifiedKey>();

  private constructor(folder: string) {
    this.#folder = folder;
  }

  /** Creates a CA, and certificates for the members, for root and for the user that loadgen/auth.go adds. */
  static async issue(folder: string): Promise<Certificates> {
    const certificates = new Certificates(folder);
    for (const name of ["ca", "member", "root", "localhost"]) await certificates.#issue(name);
    return certificates;
  }

  /** The flags with which either server requires certificates from its clients and its peers. */
  get memberFlags(): string[] {
    return ["--", "--peer-"].flatMap((prefix) => [
      `${prefix}trusted-ca-file=${this.#path("ca.pem")}`,
      `${prefix}cert-file=${this.#path("member.pem")}`,
      `${prefix}key-file=${this.#path("member.key")}`,
      `${prefix}client-cert-auth`,
    ]);
  }

  /** Returns the flags with which the CLI and both load generators connect as a user. */
  clientFlags(user: "root" | "localhost"): string[] {
    return [
      `--cacert=${this.#path("ca.pem")}`,
      `--cert=${this.#path(`${user}.pem`)}`,
      `--key=${this.#path(`${user}.key`)}`,
    ];
  }

  /** Returns whether the member at `endpoint` is the leader. Only an authenticated user may ask. */
  async isLeader(endpoint: string): Promise<boolean> {
    const tls = { ca: this.#issued.get("ca")!.cert, ...this.#issued.get("root")! };
    const client = connect({ endpoints: `https://${endpoint}`, tls });
    try {
      const { leader, header } = await client.maintenance.status();
      return leader === header?.memberId;
    } finally {
      client.destroy();
    }
  }

  async #issue(name: string): Promise<void> {
    const issuer = this.#issued.get("ca");
    const issued = await generateCertificate({
      name,
      hosts: name === "member" ? ["127.0.0.1"] : [],
      startWallMs: Date.now() - VALIDITY_MS,
      endWallMs: Date.now() + VALIDITY_MS,
      ...(issuer === undefined ? { isCa: true } : { issuer }),
    });
    this.#issued.set(name, issued);
    writeFileSync(this.#path(`${name}.pem`), issued.cert);
    writeFileSync(this.#path(`${name}.key`), issued.key, { mode: 0o600 });
  }

  #path(file: string): string {
    return join(this.#folder, file);
  }
}

/** Starts an archiver that encrypts to a directory in `folder`, and waits until it has stored its base. */
export async function startArchiver(
  folder: string,
  endpoints: readonly string[],
  certificates: Certificates,
): Promise<Program> {
  const keygen = new Program(metastoreCommand(["archive", "keygen", join(folder, "archive.key")]));
  await keygen.succeed();
  const archiver = new Program(
    metastoreCommand([
      "archive",
      "run",
      join(folder, "archive"),
      `--encrypt-to=${keygen.stdout.trim()}`,
      `--spool=${join(folder, "spool")}`,
      // With the default of 5 s, the work for one group of slices would fall into the next.
      "--interval=1s",
      `--endpoints=${endpoints.map((endpoint) => `https://${endpoint}`).join(",")}`,
      ...certificates.clientFlags("root"),
    ]),
  );
  await archiver.prints("stored the base");
  return archiver;
}
