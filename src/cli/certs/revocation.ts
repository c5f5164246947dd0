/** Adds certificates to the revocation list of a directory, for `metastore cert revoke`. */

import { join } from "node:path";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { generateRevocationList } from "../../tls/index.ts";
import { issuedSerials, readCa, replaceRevocationList } from "./certificate-directory.ts";
import { CRL_FILE, certificatesAt, revocationListIn } from "./certificate-info.ts";

/**
 * Revokes all certificates of `name`: those that were issued in `folder`, and those that were copied there. Returns the
 * path of the list and their serial numbers, including any that were already revoked.
 *
 * @throws UsageError if the CA is missing, the list is corrupt, or no certificate has that name.
 */
export async function revokeCertificates(
  name: string,
  folder: string,
): Promise<{ readonly path: string; readonly serials: string[] }> {
  const issued = await issuedSerials(name, folder);
  const ca = await readCa(join(folder, "ca.pem"), join(folder, "ca.key"));
  if (ca === undefined) {
    throw new UsageError(
      `there is no CA in ${folder}`,
      `specify the directory in which you ran "${commandText("cert init")}" with --dir`,
    );
  }
  const present = (await certificatesAt(folder))
    .filter((each) => each.name === name && !each.certificate.ca)
    .map(({ certificate }) => certificate.serialNumber);
  const serials = [...new Set([...issued, ...present])];
  if (serials.length === 0) {
    throw new UsageError(
      `no certificate was issued for ${JSON.stringify(name)} in ${folder}`,
      `specify a client or member from the NAME column of "${commandText("cert status")}"`,
    );
  }
  await replaceRevocationList(folder, async () =>
    generateRevocationList(ca, serials, (await revocationListIn(folder))?.contents),
  );
  return { path: join(folder, CRL_FILE), serials };
}
