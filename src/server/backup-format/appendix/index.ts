/** Reads and writes the appendix of a backup, which has the history that etcd's database has no place for. See backup/DESIGN.md. */

export { AppendixReader } from "./reader.ts";
export { type AppendixContent, AppendixWriter } from "./writer.ts";
