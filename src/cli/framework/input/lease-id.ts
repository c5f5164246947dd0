/** Parses the hexadecimal lease ids that users pass to CLI commands. */

import { UsageError } from "../../../lib/errors.ts";
import { commandText } from "../../../lib/text/command-text.ts";

/**
 * Parses a lease id in the form that the CLI prints: 64 bits in hexadecimal.
 * @throws UsageError if the text is not such an id.
 */
export function parseLeaseId(text: string): bigint {
  if (!/^(0x)?[0-9a-f]{1,16}$/i.test(text)) {
    throw new UsageError(
      `invalid lease id ${JSON.stringify(text)}`,
      `use the hexadecimal id printed by "${commandText("lease grant")}"`,
    );
  }
  const id = BigInt(text.toLowerCase().startsWith("0x") ? text : `0x${text}`);
  return BigInt.asIntN(64, id);
}
