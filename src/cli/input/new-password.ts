import { Flags } from "@oclif/core";
import { UsageError } from "../../lib/errors.ts";
import { readInput } from "./stdin.ts";

export const newPasswordFlags = {
  "new-password-file": Flags.string({
    description: "File with the new password; - is stdin",
    helpValue: "<file>",
  }),
};

/**
 * The user that a command names, and the password that it is to have; undefined: none.
 *
 * @throws UsageError where it is given twice, or not at all: with an empty one anybody could sign in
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
      "give --new-password-file FILE, where - is stdin",
    );
  }
  if (hasNone) return { name, password: undefined };
  const password =
    file === undefined
      ? text.slice(colon + 1)
      : (await readInput(file)).toString("utf8").replace(/\r?\n$/, "");
  if (password !== "") return { name, password };
  throw new UsageError(
    `the new password of ${JSON.stringify(name)} is empty`,
    "look at what should have written it; metastore user add NAME --no-password makes a user without one",
  );
}
