/** Certificates, CRLs and handshake helpers for TLS tests. */

import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect as connectTcp, type Socket } from "node:net";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { connect } from "node:tls";
import { type CertificateRequest, type CertifiedKey, generateCertificate } from "../../../src/tls/index.ts";
import { findProgram, versionOf } from "../../support/harness/programs.ts";
import { skipIf } from "../../support/harness/skip.ts";

/** Skips the current test or suite if the openssl command is not installed, or is macOS's LibreSSL, which lacks Ed25519. */
export function requireOpenssl(context: Mocha.Context): void {
  skipIf(context, findProgram("openssl") === undefined && "openssl is not on the PATH");
  skipIf(
    context,
    versionOf("openssl", "version").startsWith("LibreSSL") && "requires OpenSSL, but openssl is LibreSSL",
  );
}

const DAY_MS = 86_400_000;

/** Creates a certificate for localhost and 127.0.0.1 that is valid for one day. */
export function certificate(name: string, request: Partial<CertificateRequest> = {}): Promise<CertifiedKey> {
  const startWallMs = Date.now() - 1_000;
  return generateCertificate({
    name,
    hosts: ["127.0.0.1", "localhost"],
    startWallMs,
    endWallMs: startWallMs + DAY_MS,
    ...request,
  });
}

export const createCa = (name: string): Promise<CertifiedKey> => certificate(name, { isCa: true, hosts: [] });

/** Creates a CRL in PEM with `openssl ca`. It leaves its working files in `folder`. */
export function revocationList(
  folder: string,
  ca: CertifiedKey,
  revoked: readonly string[],
  index = "",
): Buffer {
  const settings = "[ca]\ndefault_ca=x\n[x]\ndatabase=index\n";
  const files = { "crl-ca.pem": ca.cert, "crl-ca.key": ca.key, index, "crl.cnf": settings };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  const signer = ["-cert", "crl-ca.pem", "-keyfile", "crl-ca.key", "-md", "sha256"];
  const run = (...args: string[]): unknown =>
    execFileSync("openssl", ["ca", "-config", "crl.cnf", ...signer, ...args], {
      cwd: folder,
      stdio: "pipe",
    });
  for (const cert of revoked) {
    writeFileSync(join(folder, "revoked.pem"), cert);
    run("-revoke", "revoked.pem");
  }
  run("-gencrl", "-crldays", "1", "-out", "list.pem");
  return readFileSync(join(folder, "list.pem"));
}

/** Connects with TLS 1.2 and returns whether the server completes a second handshake on the same connection. */
export async function canRenegotiate(port: number, client?: CertifiedKey): Promise<boolean> {
  const socket = connect({
    port,
    host: "127.0.0.1",
    maxVersion: "TLSv1.2",
    rejectUnauthorized: false,
    ...client,
  });
  await once(socket.resume(), "secureConnect");
  try {
    return await new Promise((resolve) => {
      socket.on("error", () => resolve(false)).on("close", () => resolve(false));
      socket.renegotiate({ rejectUnauthorized: false }, (error) => resolve(error === null));
    });
  } finally {
    socket.destroy();
  }
}

/** Creates a root CA, an intermediate CA and a leaf. The leaf's `cert` includes the intermediate. */
export async function threeLevels(): Promise<Record<"root" | "intermediate" | "leaf", CertifiedKey>> {
  const root = await createCa("root");
  const intermediate = await certificate("intermediate", { issuer: root, isCa: true, hosts: [] });
  const { cert, key } = await certificate("leaf", { issuer: intermediate });
  return { root, intermediate, leaf: { cert: cert + intermediate.cert, key } };
}

export const caFile = (...cas: readonly CertifiedKey[]): Buffer =>
  Buffer.from(cas.map(({ cert }) => cert).join(""));

export const serialsOf = (...certificates: readonly CertifiedKey[]): Set<string> =>
  new Set(certificates.map(({ cert }) => new X509Certificate(cert).serialNumber));

/** Sends a ClientHello, waits for the server's reply, and never continues the handshake. */
export async function abandonHandshake(port: number): Promise<Socket> {
  const socket = connectTcp(port, "127.0.0.1").on("error", () => {});
  const sendOnly = new Duplex({ read() {}, write: (data, _encoding, done) => socket.write(data, done) });
  connect({ socket: sendOnly }).on("error", () => {});
  await once(socket, "data");
  return socket;
}
