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
 * Returns the new password of the user `name`: `inline`, or else that in `file`, or else one that is typed on a terminal.
 * @throws UsageError if the password is missing, mistyped or empty. An empty password would let anyone authenticate as
 *   the user.
 */
export async function newPasswordOf(
  name: string,
  file: string | undefined,
  inline?: string,
): Promise<string> {
  const password =
    inline ?? (file === undefined ? await askTwice(name) : passwordIn(await readInput(file), file));
  if (password !== "") return password;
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
