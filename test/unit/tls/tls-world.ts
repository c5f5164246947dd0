import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import { type CertificateRequest, type CertifiedKey, makeCertificate } from "../../../src/tls/index.ts";

const DAY_MS = 86_400_000;

/** A certificate of a day, made out to this computer. */
export function certificate(name: string, request: Partial<CertificateRequest> = {}): CertifiedKey {
  const startWallMs = Date.now() - 1_000;
  return makeCertificate({
    ...{ name, hosts: ["127.0.0.1", "localhost"], startWallMs, endWallMs: startWallMs + DAY_MS },
    ...request,
  });
}

export const authority = (name: string): CertifiedKey => certificate(name, { isAuthority: true, hosts: [] });

/** A list of revoked certificates as openssl ca makes it, in PEM. Leaves files in `folder`. */
export function revocationList(folder: string, ca: CertifiedKey, revoked: readonly string[]): Buffer {
  const settings = "[ca]\ndefault_ca=x\n[x]\ndatabase=index\n";
  const files = { "crl-ca.pem": ca.cert, "crl-ca.key": ca.key, index: "", "crl.cnf": settings };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  const signer = ["-cert", "crl-ca.pem", "-keyfile", "crl-ca.key", "-md", "sha256"];
  const run = (...words: string[]): unknown =>
    execFileSync("openssl", ["ca", "-config", "crl.cnf", ...signer, ...words], {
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
