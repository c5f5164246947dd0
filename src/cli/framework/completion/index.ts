/** Shell completion: the scripts for each shell, and the replies to their requests. */

export { complete } from "./complete.ts";
export { formatReply } from "./replies.ts";
export { completionScripts } from "./scripts.ts";
export { type Shell, shells, splitLine } from "./shell-words.ts";
