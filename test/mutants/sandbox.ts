import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, sep } from "node:path";
import { type Area, applyMutant, type Mutant } from "./mutant.ts";
import { sourceOf } from "./trial-plan.ts";

/** The rest of `dist` is left out, because the bundles do not contain the mutant. */
const COPIED = ["src", "test", "proto", "docs", "scripts", "dist/console", "package.json", "tsconfig.json"];

/** A temporary copy of the repository to which mutants are applied, one at a time. */
export class Sandbox {
  readonly root: string;

  /** Copies the files that trials need from `origin`. node_modules is shared through a symbolic link. */
  constructor(origin: string) {
    this.root = mkdtempSync(join(tmpdir(), "metastore-mutants-"));
    const filter = (path: string): boolean => !path.split(sep).includes("node_modules");
    for (const name of COPIED) {
      cpSync(join(origin, name), join(this.root, name), { recursive: true, filter });
    }
    symlinkSync(join(origin, "node_modules"), join(this.root, "node_modules"));
  }

  /** Throws Error unless the mutant's `from` text occurs exactly once. */
  check(area: Area, mutant: Mutant): void {
    applyMutant(mutant, readFileSync(join(this.root, sourceOf(area, mutant)), "utf8"));
  }

  /** Applies the mutant, runs `work`, and restores the file. */
  async with<T>(area: Area, mutant: Mutant, work: () => Promise<T>): Promise<T> {
    const path = join(this.root, sourceOf(area, mutant));
    const original = readFileSync(path, "utf8");
    writeFileSync(path, applyMutant(mutant, original));
    try {
      return await work();
    } finally {
      writeFileSync(path, original);
    }
  }

  remove(): void {
    rmSync(this.root, { recursive: true, force: true });
  }
}
