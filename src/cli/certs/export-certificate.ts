/** Writes a certificate and its key to a PKCS#12 file, for `metastore cert export`. */

import { createPrivateKey, type KeyObject } from "node:crypto";
import { readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { UsageError } from "../../lib/errors.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { parseOwner } from "../framework/input/certificate-owner.ts";
import { certificatesAt } from "./certificate-info.ts";

/** Entropy of a password. The format's key derivation is fast, so only a random password protects the key. */
const PASSWORD_BYTES = 14;

/**
 * Writes NAME.pem and NAME.key in `folder` to NAME.p12, encrypted with a new random password.
 * @throws UsageError if a file cannot be read, the key does not match, or the certificate is revoked.
 */
export async function exportCertificate(
  name: string,
  folder: string,
): Promise<{ readonly path: string; readonly password: string }> {
  const base = join(folder, parseOwner(name).name);
  const key = await readKey(`${base}.key`, name);
  const own = (await certificatesAt(`${base}.pem`)).find((each) => each.certificate.checkPrivateKey(key));
  if (own === undefined || own.isRevoked) {
    throw new UsageError(
      `the certificate ${base}.pem ${own === undefined ? `does not match the key ${base}.key` : "is revoked"}`,
      `issue a new certificate with "${commandText("cert init", name, ["--overwrite"])}"`,
    );
  }
  const { encodePkcs12 } = await import("./pkcs12.ts");
  const path = `${base}.p12`;
  const password = secretBytes(PASSWORD_BYTES).toString("hex");
  // An existing file would keep its mode.
  await rm(path, { force: true });
  await writeFile(path, encodePkcs12({ name, certificate: own.certificate, key, password }), {
    mode: 0o600,
    flag: "wx",
  });
  return { path, password };
}

async function readKey(path: string, name: string): Promise<KeyObject> {
  try {
    return createPrivateKey(await readFile(path));
  } catch (error) {
    throw new UsageError(
      `cannot read the key ${path}: ${(error as Error).message}`,
      `create the certificate with "${commandText("cert init", name)}", or specify its directory with --dir`,
    );
  }
}
