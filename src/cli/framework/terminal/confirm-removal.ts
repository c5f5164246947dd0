/** The question that `user remove` and `role remove` share. */

import { keyText } from "../output/escape.ts";
import { confirm } from "./confirm.ts";

/** Shows what would be lost with a user or role, and asks. Throws like {@link confirm}. */
export function confirmRemoval(
  kind: "user" | "role",
  name: string,
  losses: readonly string[],
): Promise<void> {
  const details = [...losses, '"undo" can undo the removal.'];
  return confirm({ action: `remove the ${kind} ${keyText(Buffer.from(name))}`, details, yes: false });
}
