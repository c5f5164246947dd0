/** Writes a plan, and words the failures for the commands. */

import { MetaStoreError } from "../../client/index.ts";
import { UndoError, type UndoStore } from "../../history/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import { type Journal, OversizedStepError } from "../../plan/index.ts";
import { type ApplyOptions, apply } from "../../undo/index.ts";
import { ExplainedError } from "../framework/errors/explained-error.ts";
import { toCommandError } from "../framework/errors/undo-problems.ts";
import { quotedKey } from "../framework/output/escape.ts";
import { inputError } from "./origin.ts";

export interface WriteOptions extends ApplyOptions {
  /** The command line that a hint suggests instead of a repetition. */
  readonly repeatCommand?: string | undefined;
}

/** Writes the open steps of a plan. Throws like {@link apply}. */
export async function writePlan(store: UndoStore, journal: Journal, options: WriteOptions): Promise<void> {
  await apply(store, journal, options).catch((error) => {
    if (error instanceof OversizedStepError) throw explainSize(error);
    // The command advises resuming the plan, which checks the controller manager again.
    if (error instanceof UndoError)
      throw toCommandError(
        error,
        error.problem.kind === "controllerManager" ? "" : undefined,
        options.repeatCommand,
      );
    // With no transaction in flight, the request was the writer's test of a size, which cannot be applied.
    const wasTest =
      error instanceof MetaStoreError && error.outcome === "unknown" && journal.sent === undefined;
    throw wasTest ? error.with({ outcome: "not-applied" }) : error;
  });
}

function explainSize({ step: { key, after, origin }, cause }: OversizedStepError): Error {
  const message = `key ${quotedKey(toBytes(key))} with its value of ${after?.length ?? 0} bytes is too large for the server`;
  const hint = "raise the server's --max-request-bytes";
  if (origin === undefined) return new ExplainedError(cause as MetaStoreError, { message, hint });
  return inputError(origin, message, `shorten the value, or ${hint}`);
}
