/** The logic of `log`. `blame`, `diff` and `watch` import the files with which they look up authors. */

export { LogPrinter } from "./log-printer.ts";
export { LogReader } from "./log-reader.ts";
