/** Parses the arguments of `cert init`. `doctor` suggests such arguments, and checks them with the same rule. */

import { isIP } from "node:net";
import { UsageError } from "../../../lib/errors.ts";

const HOST_PATTERN = /^(\*\.)?[a-z\d]([-a-z\d]*[a-z\d])?(\.[a-z\d]([-a-z\d]*[a-z\d])?)*$/i;

/** The member or client that a certificate is issued to. */
export interface CertificateOwner {
  /** The certificate's common name, also used as the base name of its files. */
  readonly name: string;
  /** Host names and IP addresses of a member. Empty for a client. */
  readonly hosts: readonly string[];
}

/**
 * Parses "NAME=HOST,HOST" (a member) or "NAME" (a client).
 * @throws UsageError if the name or a host is invalid.
 */
export function parseOwner(text: string): CertificateOwner {
  const [name = "", ...rest] = text.split("=");
  const hosts = rest
    .join("=")
    .split(",")
    .filter((host) => host !== "");
  if (!/^[\w][\w.@-]*$/.test(name) || name === "ca" || name === "peer-ca") {
    throw new UsageError(
      `invalid certificate name ${JSON.stringify(name)}`,
      "use NAME=HOST, where NAME consists of letters, digits, dots and dashes; ca and peer-ca are reserved",
    );
  }
  const invalid = hosts.find((host) => isIP(host) === 0 && !HOST_PATTERN.test(host));
  if (invalid !== undefined) {
    throw new UsageError(
      `${JSON.stringify(invalid)} is not a valid IP address or host name`,
      `omit the scheme and port: ${name}=10.0.0.1,host.example`,
    );
  }
  return { name, hosts };
}
