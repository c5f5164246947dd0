import { X509Certificate } from "node:crypto";
import { readdir, readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { UsageError } from "../../lib/errors.ts";
import { certificatesIn } from "../../tls/index.ts";
import type { JsonRecord } from "../output/json-records.ts";
import { countText } from "../output/pluralize.ts";

const DAY_MS = 86_400_000;
/** Where a data directory has those that the member has made for itself. */
const OWN_CERTIFICATES = ["fixtures/client/cert.pem", "fixtures/peer/cert.pem"];

/** One certificate of a file. */
export interface CertificateFacts {
  readonly path: string;
  /** Its common name, or all of its subject. */
  readonly name: string;
  readonly hosts: readonly string[];
  readonly endsWallMs: number;
}

/** The certificates in a file, or in the files of a directory and of a member's data. Throws UsageError where there is none. */
export async function certificatesAt(path: string): Promise<CertificateFacts[]> {
  const found = (await Promise.all((await filesAt(path)).map(factsOf))).flat();
  if (found.length > 0) return found;
  throw new UsageError(`${path} holds no certificate`, "name a PEM file, or a directory with some");
}

async function filesAt(path: string): Promise<string[]> {
  try {
    if (!(await stat(path)).isDirectory()) return [path];
    const names = (await readdir(path)).filter((name) => /\.(pem|crt|cert?)$/.test(name)).sort();
    const own = await Promise.all(
      OWN_CERTIFICATES.map((name) =>
        stat(join(path, name)).then(
          () => [name],
          () => [],
        ),
      ),
    );
    return [...names, ...own.flat()].map((name) => join(path, name));
  } catch (error) {
    throw new UsageError(`cannot read ${path}: ${(error as Error).message}`, "check the path");
  }
}

async function factsOf(path: string): Promise<CertificateFacts[]> {
  return certificatesIn(await readFile(path)).map((pem) => {
    const { subject, subjectAltName, validTo } = parse(pem, path);
    return {
      path,
      name: /^CN=(.*)$/m.exec(subject)?.[1] ?? subject.replaceAll("\n", ", "),
      hosts: (subjectAltName ?? "")
        .split(", ")
        .flatMap((name) => name.match(/(?<=^(DNS|IP Address):).+/)?.[0] ?? []),
      endsWallMs: Date.parse(validTo),
    };
  });
}

function parse(pem: string, path: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch (error) {
    throw new UsageError(
      `${path} holds a damaged certificate: ${(error as Error).message}`,
      "put a whole one in its place, or move it away",
    );
  }
}

export const certificateHeaders = ["FILE", "NAME", "HOSTS", "ENDS", "LEFT"] as const;

export function certificateRow(
  { path, name, hosts, endsWallMs }: CertificateFacts,
  wallMs: number,
): string[] {
  const days = Math.floor((endsWallMs - wallMs) / DAY_MS);
  const left = endsWallMs <= wallMs ? "ended" : countText(days, "day");
  return [path, name, hosts.join(",") || "-", new Date(endsWallMs).toISOString().slice(0, 10), left];
}

export function certificateRecord({ path, name, hosts, endsWallMs }: CertificateFacts): JsonRecord {
  return { file: path, name, hosts: [...hosts], ends: new Date(endsWallMs).toISOString() };
}
