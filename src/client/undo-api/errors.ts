/** The errors of an undo. */

import { brand } from "../../lib/brand.ts";
import { grpcCode } from "../../lib/errors.ts";
import { countText } from "../../lib/text/format.ts";
import { MetaStoreError } from "../errors.ts";
import type { UndoResult } from "./undo-plan.ts";

const problemCodes = {
  noChanges: grpcCode.notFound,
  missingHistory: grpcCode.outOfRange,
  otherKeys: grpcCode.permissionDenied,
  tooLarge: grpcCode.resourceExhausted,
  stalePlan: grpcCode.failedPrecondition,
  controllerManager: grpcCode.failedPrecondition,
};

/**
 * The error for an undo that cannot be carried out as it was requested. Nothing was written.
 *
 * @experimental
 */
export class UndoRejectedError extends MetaStoreError {
  /** Always `"UndoRejectedError"`. */
  override readonly name = "UndoRejectedError";
  /**
   * Why the undo was rejected.
   *
   * - `"noChanges"`: the ID is mistyped or from another cluster, or none of its changes is under `prefix`.
   * - `"missingHistory"`: some of the changes can no longer be read.
   * - `"otherKeys"`: the operation has also changed keys outside the namespace, or keys that the user may not read. To undo only a
   *   part, set `prefix`.
   * - `"tooLarge"`: the plan exceeds `maxBytes`.
   * - `"stalePlan"`: since the preview, the cluster was restored, or another undo has done the same work. Make a new plan.
   * - `"controllerManager"`: Kubernetes' controller manager could delete the restored objects again. The message says what to do.
   */
  readonly problem:
    | "noChanges"
    | "missingHistory"
    | "otherKeys"
    | "tooLarge"
    | "stalePlan"
    | "controllerManager";

  /** @internal */
  constructor(problem: UndoRejectedError["problem"], message: string) {
    super({ grpc: problemCodes[problem], message, endpoint: "", operation: "undo" });
    this.problem = problem;
  }
}
brand(UndoRejectedError, "UndoRejectedError");

/**
 * The error with which {@link Namespace.undo} fails if it has left some changes in place, for example because another client has
 * changed their keys since. The other keys have been restored, so `outcome` describes only the changes that were left.
 *
 * @experimental
 */
export class UndoIncompleteError extends MetaStoreError {
  /** Always `"UndoIncompleteError"`. */
  override readonly name = "UndoIncompleteError";
  /** What has happened to each key. */
  readonly result: UndoResult;

  /** @internal */
  constructor(result: UndoResult) {
    const left = result.steps.filter(({ isComplete }) => !isComplete);
    const mergeableCount = left.filter(({ merge }) => merge === "possible").length;
    const advice =
      mergeableCount > 0 ? `; the option merge would restore ${countText(mergeableCount, "key")}` : "";
    const message =
      left.length === 0
        ? `related changes were left; "metastore undo ID --dry-run" names them. ${result.caveats.join(" ")}`
        : `${countText(left.length, "key")} could not be restored, starting with ${JSON.stringify(left[0]?.key)}; result.steps has the outcome of each key${advice}`;
    super({ grpc: grpcCode.failedPrecondition, message, endpoint: "", operation: "undo" });
    this.result = result;
  }
}
brand(UndoIncompleteError, "UndoIncompleteError");
