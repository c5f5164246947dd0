/** Reads the new password for `user add` and `user password`. */

import { Flags } from "@oclif/core";
import { UsageError } from "../../../lib/errors.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { promptForPassword } from "../contexts/password.ts";
import { passwordIn, readInput } from "./stdin.ts";

const FILE_HINT = "use --new-password-file FILE (- for stdin)";

export const newPasswordFlags = {
  "new-password-file": Flags.string({
    description: "Read the new password from this file (- for stdin) instead of asking for it.",
    helpValue: "<file>",
  }),
};

/**
 * Splits a NAME[:PASSWORD] argument into a user name and a new password. The password can come from `file`
 * instead, and is otherwise asked for on a terminal. With `hasNone`, the user gets no password.
 * @throws UsageError if the password is missing, given twice, mistyped or empty. An empty password would let
 *   anyone authenticate as the user.
 */
export async function newPasswordOf(
  text: string,
  file: string | undefined,
  hasNone = false,
): Promise<{ readonly name: string; readonly password: string | undefined }> {
  const colon = text.indexOf(":");
  const name = colon < 0 ? text : text.slice(0, colon);
  if ([hasNone, file !== undefined, colon >= 0].filter(Boolean).length > 1)
    throw new UsageError(`more than one password for ${JSON.stringify(name)}`, FILE_HINT);
  if (hasNone) return { name, password: undefined };
  let password: string;
  if (file !== undefined) password = passwordIn(await readInput(file));
  else password = colon >= 0 ? text.slice(colon + 1) : await askTwice(name);
  if (password !== "") return { name, password };
  throw new UsageError(
    `the new password for ${JSON.stringify(name)} is empty`,
    `check the source of the password; to create a user without a password, run "${commandText("user add", "NAME", ["--no-password"])}"`,
  );
}

async function askTwice(name: string): Promise<string> {
  const password = await promptForPassword(name, "New password");
  if (password === undefined) throw new UsageError(`no password for ${JSON.stringify(name)}`, FILE_HINT);
  if (password === "" || password === (await promptForPassword(name, "Repeat the password"))) return password;
  throw new UsageError(`the two passwords for ${JSON.stringify(name)} differ`, "run the command again");
}
