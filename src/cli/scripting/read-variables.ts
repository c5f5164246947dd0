/** Reads the variables that `run` gives its command. */

import type { Environment } from "../../lib/settings.ts";
import { commandText } from "../../lib/text/command-text.ts";
import type { Connected } from "../framework/connected.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { KeyVariables } from "../framework/key-variables.ts";
import { keyText, quotedKey } from "../framework/output/escape.ts";

/**
 * Reads all prefixes at one revision, and returns their keys as variables. A later prefix overrides an earlier one.
 * @throws CommandError if a prefix has no key without a lease, or has a key that cannot be a variable.
 */
export async function readVariables(
  { client, library }: Connected,
  prefixes: readonly Buffer[],
): Promise<Environment> {
  const environment: Record<string, string> = {};
  let revision = 0;
  for (const prefix of prefixes) {
    const variables = new KeyVariables(prefix);
    let isEmpty = true;
    let hasLeasedKeys = false;
    for await (const page of client.list(library.prefix(prefix), { revision }).pages()) {
      revision = page.revision;
      for (const kv of page.kvs) {
        if (kv.lease !== 0n) {
          hasLeasedKeys = true;
          continue;
        }
        const { name, value } = variables.add(kv.key, kv.value);
        environment[name] = value;
        isEmpty = false;
      }
    }
    if (isEmpty) throw emptyPrefixError(prefix, hasLeasedKeys);
  }
  return environment;
}

function emptyPrefixError(prefix: Buffer, hasLeasedKeys: boolean): CommandError {
  const problem = hasLeasedKeys ? "has only keys with a lease, which are left out" : "has no keys";
  const parent = prefix.subarray(0, prefix.subarray(0, -1).lastIndexOf("/") + 1);
  const list = parent.length === 0 ? commandText("ls") : commandText("ls", keyText(parent));
  const hint = `check the prefix with ${list}`;
  return new CommandError("NOT_FOUND", exitCode.notFound, `the prefix ${quotedKey(prefix)} ${problem}`, hint);
}
