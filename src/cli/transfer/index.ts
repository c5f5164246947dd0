/** The logic of `export` and `import`. See "Plans" in ../DESIGN.md. */

export { BackupKeys, type BackupRecord } from "./backup-keys.ts";
export { directoryTraits, readDirectory, writeDirectory } from "./formats/directory.ts";
export type { EntrySink, ExportLayout } from "./formats/entry.ts";
export { formatOfFile, loadFormat, readEntries, type TextFormat, textFormats } from "./formats/index.ts";
export { replacingPrefix } from "./formats/replace-prefix.ts";
export { BACKUP_ID, type ExportFilter, type ExportPoint, namespacedPoint } from "./formats/source.ts";
export { lineEndingWarning } from "./line-ending.ts";
export { leaseModes, type PlannedImport, planImport } from "./plan.ts";
export { replaceFile } from "./replace-file.ts";
export { SortedInput } from "./sorted-input.ts";
export { takeOver } from "./take-over.ts";
