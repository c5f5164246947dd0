/**
 * Code shared by the commands: base classes, flags, input parsing, output, errors and exit codes. See
 * ../DESIGN.md.
 */

export { formatDuration, parseDuration, parseSize } from "../../lib/settings.ts";
export { countText, formatSize, hexId } from "../../lib/text/format.ts";
export { BaseCommand, ConnectedCommand } from "./base-command.ts";
export { type Connected, withNewClient } from "./connected.ts";
export { commandNotFound } from "./dispatch/command-not-found.ts";
export { showHelp } from "./dispatch/top-level-args.ts";
export { isForbidden, isTooLarge, quorumHint } from "./errors/error-report.ts";
export { CommandError, ExitWith, exitCode, exitCodeMeanings } from "./errors/exit-codes.ts";
export { ExplainedError } from "./errors/explained-error.ts";
export { type KeyUse, keyNotFound, looksLikePrefix, noticePrefix } from "./errors/prefix-hint.ts";
export { tooLargeHint } from "./errors/request-errors.ts";
export { changesFlag, noteFlag, toConnectOptionsFor } from "./flags.ts";
export { readFileOnce, replaceProcess, restartInWorker, restartWithHeap } from "./heap-limit.ts";
export { parseOwner } from "./input/certificate-owner.ts";
export {
  parseWholeNumber,
  type TargetFlags,
  targetFlags,
  toTarget,
  wholeNumberFlag,
} from "./input/key-range-flags.ts";
export {
  impliedPrefixFlag,
  keyArg,
  keyArgument,
  keyFlag,
  parseKey,
  prefixArg,
  prefixFlag,
} from "./input/keys.ts";
export { parseLeaseId } from "./input/lease-id.ts";
export { newPasswordFlags, newPasswordOf } from "./input/new-password.ts";
export { pointFlags, resolveRevision, timeFlag, timeHelp, untilFlag } from "./input/points.ts";
export { linesOfStdin, readInput, readInputText, takeStdin } from "./input/stdin.ts";
export { parsePastTime } from "./input/times.ts";
export { splitWords, withLineNumber } from "./input/txn-text.ts";
export { printAlarms } from "./output/alarm-printer.ts";
export {
  escapeControls,
  keyText,
  quotedKey,
  shellWord,
  toJsonField,
  toLine,
  toText,
} from "./output/escape.ts";
export { type JsonRecord, toEventRecord, toPutRecord } from "./output/json-records.ts";
export { type Output, wantsColor } from "./output/output.ts";
export { programName } from "./program-name.ts";
export { recordStop, stopRequested } from "./signals.ts";
export { stateDirectory } from "./state-directory.ts";
export { writeTerminalInBackground } from "./streams/standard-streams.ts";
export { notifySystemdReady } from "./systemd.ts";
export { type ClusterLabel, currentCluster } from "./terminal/cluster-label.ts";
