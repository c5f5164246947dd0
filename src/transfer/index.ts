/** The logic of `export` and `import`. */

export { Spool } from "../cli/plan/spool.ts";
export { BackupKeys, type BackupRecord } from "./backup-keys.ts";
export { directoryTraits, readDirectory, writeDirectory } from "./formats/directory.ts";
export type { EntrySink } from "./formats/entry.ts";
export { formatOfFile, readEntries, type TextFormat, textFormats } from "./formats/index.ts";
export { replacingPrefix } from "./formats/replace-prefix.ts";
export { leaseModes, type PlannedImport, planImport } from "./plan.ts";
export { SortedInput } from "./sorted-input.ts";
