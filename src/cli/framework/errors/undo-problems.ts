/** Gives each failure of the undo engine its exit code, and advice in the terms of the commands. */

import { patternOf, type UndoError } from "../../../history/index.ts";
import type { Gap } from "../../../lib/api/change-query.ts";
import { type ByteString, toBytes } from "../../../lib/bytes.ts";
import { commandText, flagText } from "../../../lib/text/command-text.ts";
import { managerAdvice } from "../../../undo/index.ts";
import { quotedKey } from "../output/escape.ts";
import { CommandError, exitCode } from "./exit-codes.ts";

export const olderStateHint = (): string =>
  `for an older state, use "${commandText("export")}" with --archive or --snapshot`;

/**
 * @param remedy - What the command offers instead of the usual advice about missing history or the controller manager.
 * @param repeatCommand - The command line to run instead of repeating one that has a relative time.
 */
export function toCommandError(
  { problem, message }: UndoError,
  remedy?: string,
  repeatCommand?: string,
): CommandError {
  const again = againText(repeatCommand);
  const missing = (hint: string) => new CommandError("OUT_OF_RANGE", exitCode.compacted, message, hint);
  const notFound = (hint: string) => new CommandError("NOT_FOUND", exitCode.notFound, message, hint);
  const usage = (hint: string) => new CommandError("USAGE", exitCode.usage, message, hint);
  const conflict = (hint: string, text = message) =>
    new CommandError("CONDITION_FAILED", exitCode.conditionFailed, text, hint);
  switch (problem.kind) {
    case "gap":
      return missing(gapHint(problem.gaps, remedy));
    case "unaccepted":
      return missing("to undo anyway, add --skip-gaps");
    case "excluded":
      return missing(
        remedy ??
          `to undo only the other keys, add ${flagText("--exclude", toBytes(`${patternOf(problem.prefix)}*` as ByteString))}`,
      );
    case "severalNotes":
      return usage(`choose one: ${problem.notes.map((note) => flagText("--note", note)).join(" or ")}`);
    case "futureRevision":
      return usage(`specify revision ${problem.latest} or an earlier one`);
    case "tooLarge":
      return usage("add a prefix");
    case "wrongId":
      return notFound(`check the context and the user; "${commandText("log")}" lists the IDs`);
    case "nothingSelected":
      return notFound(`find the changes with "${commandText("log")}", which takes the same flags`);
    case "otherKeys":
      return new CommandError(
        "PERMISSION_DENIED",
        exitCode.forbidden,
        message,
        "to select only a part of it, add a prefix",
      );
    case "controllerManager":
      return remedy === undefined
        ? conflict(managerAdvice(problem, again), `${message}; nothing was written`)
        : conflict(remedy);
    case "discontinuity":
      return conflict(
        `check the keys, and run ${againText(repeatCommand, "the original command")} to make a new plan`,
      );
    case "stillDeleting":
      return conflict(`once the deletion has ended, run ${again}`);
    case "carriedOut":
      return conflict(
        `${quotedKey(toBytes(problem.key))} is one of them; if that command has finished the work, delete the plan's file; otherwise add --force to the next command`,
      );
    case "noNamespaceDeletion": {
      const hint = `"${commandText("log", "/registry/namespaces/")}" lists the deleted namespaces`;
      return problem.gaps.length === 0
        ? notFound(hint)
        : missing(`${hint}; with etcd, add --changes with the directory of "${commandText("record")}"`);
    }
    case "severalNamespaces":
      return conflict(
        problem.deletions
          .map(({ id, when }) => `to restore the one deleted at ${when}, run "${commandText("undo", id)}"`)
          .join("; "),
      );
    case "unreadableNamespace": {
      const { namespace } = problem;
      const hint = `"${commandText("log", ["--keys"], ["--match", `/registry/namespaces/${namespace}`])}" lists its changes; take FIRST from the change at the time of "kubectl delete" and LAST from the deletion, and run "${commandText("undo", "FIRST..LAST", ["--kubernetes-namespace", namespace])}"`;
      return new CommandError("FAILED_PRECONDITION", exitCode.runtime, message, hint);
    }
  }
}

/** Returns the words that follow "run" in the advice to repeat a command. */
export function againText(repeatCommand: string | undefined, name = "the command"): string {
  return repeatCommand === undefined ? `${name} again` : `"${repeatCommand}"`;
}

export function thinnedHint(key: ByteString, isErased = false): string {
  if (isErased)
    return `"${commandText("history", { key })}" shows who changed the key, and the values that are kept`;
  return `the values at every full hour (UTC) are kept, and "${commandText("history", { key })}" prints the others that are`;
}

function gapHint(gaps: readonly Gap[], remedy: string | undefined): string {
  const [thinnedKey] = gaps[0]?.thinned?.keys ?? [];
  if (thinnedKey !== undefined) return [thinnedHint(thinnedKey), remedy].filter(Boolean).join("; ");
  const [{ from, to, isStart } = { from: 0, to: 0, isStart: true }] = gaps;
  const later = `--rev ${to + 1}..`;
  if (gaps[0]?.isBeforeGrant) return remedy ?? `to select only the later ones, use ${later}`;
  const earlier = from > 2 ? `, or earlier ones with --rev A..${from - 1}` : "";
  return isStart
    ? `${remedy ?? `to select only the later ones, use ${later}`}; ${olderStateHint()}`
    : `${remedy ?? `select the later changes with ${later}${earlier}`}; on MetaStore, "${commandText("doctor")}" shows why changes are missing, and whether another member has them`;
}
