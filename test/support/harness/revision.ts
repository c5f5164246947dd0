/**
 * Builds another Git revision of MetaStore, so that tests and benchmarks can run it alongside the current
 * code.
 */

import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { build } from "./build.ts";
import { repositoryRoot } from "./programs.ts";

/** A Git revision of this repository, built in a separate worktree. */
export interface Revision {
  /** Abbreviated commit hash. */
  readonly name: string;
  /** Path of the revision's bin/run.js. */
  readonly program: string;
  remove(): void;
}

const git = (...args: string[]): string =>
  execFileSync("git", args, { cwd: repositoryRoot, encoding: "utf8", stdio: ["ignore", "pipe", "inherit"] });

/**
 * Checks out a revision into a worktree under `folder` and builds it. Reuses this repository's node_modules
 * if the lockfiles are identical.
 */
export function buildRevision(revision: string, folder: string): Revision {
  if (spawnSync("git", ["cat-file", "-e", `${revision}^{commit}`], { cwd: repositoryRoot }).status !== 0)
    throw new Error(
      `revision ${revision} is not in this clone; check its name, or run git fetch --unshallow`,
    );
  const name = git("rev-parse", "--short", `${revision}^{commit}`).trim();
  const worktree = join(folder, `revision-${name}`);
  mkdirSync(folder, { recursive: true });
  git("worktree", "add", "--quiet", "--detach", worktree, name);
  const remove = (): void => {
    git("worktree", "remove", "--force", worktree);
  };
  try {
    if (isSameFile(worktree, "package-lock.json")) {
      symlinkSync(join(repositoryRoot, "node_modules"), join(worktree, "node_modules"));
    } else execFileSync("npm", ["ci"], { cwd: worktree, stdio: ["ignore", "ignore", "inherit"] });
    build(worktree);
  } catch (error) {
    remove();
    throw error;
  }
  return { name, program: join(worktree, "bin", "run.js"), remove };
}

function isSameFile(worktree: string, name: string): boolean {
  const [theirs, ours] = [join(worktree, name), join(repositoryRoot, name)];
  return existsSync(theirs) && existsSync(ours) && readFileSync(theirs).equals(readFileSync(ours));
}
