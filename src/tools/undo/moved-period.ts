/**
 * Protects against repeating a command with a time such as `10m`. By then its period has moved: it contains the first run, and no
 * longer the whole mistake, so it would restore the mistake's values.
 */

import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Span } from "../../lib/api/change-query.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Plan } from "../../undo/index.ts";
import { ageMsOf } from "../cli/input/times.ts";
import { createPrivateDirectory, stateDirectory } from "../cli/state-directory.ts";

/** The words of a command line, as oclif has parsed them. */
export type Tokens = readonly { readonly flag?: string; readonly input: string }[];

/** @param redone - What an earlier undo took back, if the plan can bring some of it back. */
export function redoWarnings(redone: Span | undefined): string[] {
  return redone
    ? [`This can bring back changes of the revisions ${redone.from}..${redone.to}, which were undone.`]
    : [];
}

/** Returns the flag with an age, such as `--since 10m`, of a command that writes. */
export function ageFlagOf(tokens: Tokens): string | undefined {
  const age = tokens.find(
    ({ flag, input }) => (flag === "since" || flag === "at") && ageMsOf(input) !== undefined,
  );
  return age && !tokens.some(({ flag }) => flag === "dry-run") ? `--${age.flag} ${age.input}` : undefined;
}

/** @throws UsageError if a command that writes has selected such a plan by an age. */
export function assertNoRedoByAge(redone: Span | undefined, tokens: Tokens): void {
  const ageFlag = ageFlagOf(tokens);
  if (redone === undefined || ageFlag === undefined) return;
  throw new UsageError(
    `${ageFlag} could bring back changes of the revisions ${redone.from}..${redone.to}, which were undone; nothing was written`,
    'find the mistake with "metastore log", and select it with --rev or a time such as 14:00',
  );
}

/** etcd does not record undos, so the CLI keeps the revisions of the last one for each selection of keys in the state directory. */
export class LastUndo {
  readonly #path: string | undefined;
  readonly #undone: Span | undefined;

  /** @param undone - The revisions that the plan takes back. */
  constructor({ base, writeCount }: Plan, undone: Span | undefined, selection: unknown) {
    const state = stateDirectory(process.env);
    if (state === undefined || base.timelineId || writeCount === 0) return;
    const name = createHash("sha256")
      .update(`${base.clusterId} ${JSON.stringify(selection)}`)
      .digest("hex");
    this.#path = join(state, "undos", name);
    this.#undone = undone;
  }

  /** Returns what the last undo took back, if the plan includes that undo but not all that it took back. */
  readRedone(): Span | undefined {
    if (this.#path === undefined || this.#undone === undefined) return undefined;
    try {
      const { from, to, writtenRevision } = JSON.parse(readFileSync(this.#path, "utf8"));
      const hasMoved = from < this.#undone.from && this.#undone.from <= writtenRevision;
      return hasMoved && this.#undone.to > to ? { from, to } : undefined;
    } catch {
      return undefined;
    }
  }

  /** Makes the plan the last undo. */
  save(writtenRevision: number): void {
    if (this.#path === undefined) return;
    try {
      createPrivateDirectory(dirname(this.#path));
      writeFileSync(this.#path, JSON.stringify({ ...this.#undone, writtenRevision }));
    } catch {
      // The undo has succeeded, which a read-only home directory must not hide.
    }
  }
}
