/** Checks the argument that names an existing user, which may be NAME:PASSWORD by mistake. */

import { withoutPassword } from "../../../lib/settings.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import type { Connected } from "../connected.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";

/**
 * Looks a name with a colon up in the list of users, so that no password is sent or printed as a part of a name.
 * @throws CommandError if no user has that name.
 */
export async function assertNoPasswordIn(name: string, { client, options }: Connected): Promise<void> {
  if (!name.includes(":") || name === options.user?.name) return;
  if ((await client.auth.userList()).includes(name)) return;
  throw new CommandError(
    "FAILED_PRECONDITION",
    exitCode.runtime,
    `no such user: ${JSON.stringify(withoutPassword(name))}`,
    `give the name without a password; "${commandText("user list")}" lists the users`,
  );
}
