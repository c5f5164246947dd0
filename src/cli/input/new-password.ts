/** Reads the new password for `user add` and `user password`. */

import { Flags } from "@oclif/core";
import { UsageError } from "../../lib/errors.ts";
import { readInput } from "./stdin.ts";

export const newPasswordFlags = {
  "new-password-file": Flags.string({
    description: "Read the new password from this file (- for stdin).",
    helpValue: "<file>",
  }),
};

/**
 * Splits a NAME[:PASSWORD] argument into a user name and a new password. The password can come from `file`
 * instead. With `hasNone`, the user gets no password.
 * @throws UsageError if the password is missing, given twice or empty. An empty password would let anyone
 *   authenticate as the user.
 */
export async function newPasswordOf(
  text: string,
  file: string | undefined,
  hasNone = false,
): Promise<{ readonly name: string; readonly password: string | undefined }> {
  const colon = text.indexOf(":");
  const name = colon < 0 ? text : text.slice(0, colon);
  const given = [hasNone, file !== undefined, colon >= 0].filter(Boolean).length;
  if (given !== 1) {
    throw new UsageError(
      `${given === 0 ? "no password" : "more than one password"} for ${JSON.stringify(name)}`,
      "use --new-password-file FILE (- for stdin)",
    );
  }
  if (hasNone) return { name, password: undefined };
  const password =
    file === undefined
      ? text.slice(colon + 1)
      : (await readInput(file)).toString("utf8").replace(/\r?\n$/, "");
  if (password !== "") return { name, password };
  throw new UsageError(
    `the new password for ${JSON.stringify(name)} is empty`,
    'check the source of the password; to create a user without a password, run "metastore user add NAME --no-password"',
  );
}
