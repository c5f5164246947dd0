/** Ties a run of the release gate to one commit. */
import { execFileSync } from "node:child_process";

/** A mistake in the options, or a host or checkout on which the tier cannot run. */
export class SetupError extends Error {}

export interface Checkout {
  readonly commit: string;
  /** The files that differ from the commit, as `git status` lists them. */
  readonly changes: string;
}

export function checkoutOf(root: string): Checkout {
  const git = (...args: string[]) => execFileSync("git", args, { cwd: root, encoding: "utf8" }).trimEnd();
  const changes = git("status", "--porcelain", "--untracked-files=all");
  return { commit: git("rev-parse", "HEAD"), changes };
}

/**
 * Returns the commit that is checked out in `root`.
 *
 * @throws SetupError if any file differs from that commit.
 */
export function cleanCommitOf(root: string): string {
  const { commit, changes } = checkoutOf(root);
  if (changes === "") return commit;
  throw new SetupError(
    `these files differ from commit ${commit}:\n${changes}\nCommit or remove the changes.`,
  );
}

/** Throws a SetupError if the checkout in `root` differs from `commit`, at which the gate started. */
export function assertStillAt(root: string, commit: string): void {
  if (cleanCommitOf(root) !== commit)
    throw new SetupError(`the checkout left commit ${commit} during the run\nStart the gate again.`);
}
