/** What the commands share: the output contract, flags, errors and exit codes, and the entry that bin/ calls. */
export { printAlarms } from "./alarm-printer.ts";
export { BaseCommand, type Connected, ConnectedCommand } from "./base-command.ts";
export { toJsonField, toLine, toText } from "./bytes-text.ts";
export {
  certificateHeaders,
  certificateRecord,
  certificateRow,
  certificatesAt,
} from "./certificate-facts.ts";
export { makeCertificates, parseOwner } from "./certificate-folder.ts";
export { commandNotFound } from "./command-not-found.ts";
export { countText } from "./count-text.ts";
export { formatDuration, parseDuration } from "./duration.ts";
export { isTooLarge } from "./error-report.ts";
export { CommandError, ExitWith, exitCode, exitCodeMeanings } from "./exit-codes.ts";
export { ExplainedError } from "./explained-error.ts";
export { joinGuide, shellFlag, shellWord } from "./join-guide.ts";
export { type FoundLeader, findLeader } from "./leader.ts";
export { parseLeaseId } from "./lease-id.ts";
export { MemberChangeCommand, memberArg } from "./member-command.ts";
export { findMember, hasStarted, memberLabel, parsePeerUrls, toMemberRecord } from "./members.ts";
export { newPasswordFlags, newPasswordOf } from "./new-password.ts";
export { showHelp } from "./other-words.ts";
export { type Output, wantsColor } from "./output.ts";
export type { PackageConfig } from "./package-config.ts";
export { programName, typeable } from "./program-name.ts";
export { type JsonRecord, toEventRecord, toHexId, toPutRecord } from "./record.ts";
export { assertReplaceable, findReplacement } from "./replace-plan.ts";
export { tooLargeHint } from "./request-errors.ts";
export { requestText } from "./request-text.ts";
export {
  alarmRecord,
  alarmText,
  type SnapshotFacts,
  snapshotLine,
  snapshotRecord,
  snapshotRows,
} from "./snapshot-facts.ts";
export { linesOfStdin, readInput, takeStdin } from "./stdin.ts";
export { stopRequested } from "./stop-requested.ts";
export { tellSystemdReady } from "./systemd.ts";
export { formatSize } from "./table.ts";
export { keyArg, parseWhole, type TargetFlags, targetFlags, toTarget, wholeFlag } from "./target.ts";
export { parseTxn, readTxnText, type TxnFormat } from "./txn-document.ts";
export { toTxnRequest } from "./txn-spec.ts";
export { located, splitWords } from "./txn-text.ts";
export { WatchPrinter } from "./watch-printer.ts";
