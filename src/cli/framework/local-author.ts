/** Determines the name that the CLI gives itself, so that a cluster without authentication can distinguish its authors. */

import os from "node:os";
import { unverifiedNameBytesMax } from "../../lib/api/stamp.ts";

/** Returns `user@host`, truncated to the limit of an unverified name without splitting a character. */
export function localAuthor(system: Pick<typeof os, "hostname" | "userInfo"> = os): string {
  const name = `${userName(system)}@${system.hostname()}`;
  const { read } = new TextEncoder().encodeInto(name, new Uint8Array(unverifiedNameBytesMax));
  return name.slice(0, read);
}

function userName(system: Pick<typeof os, "userInfo">): string {
  try {
    return system.userInfo().username;
  } catch {
    // A container often runs with a user ID that has no entry in /etc/passwd.
    return String(process.getuid?.() ?? "unknown");
  }
}
