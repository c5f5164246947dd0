/** The logic of `lock`, `elect`, `wait` and `watch KEY -- COMMAND`. See src/cli/DESIGN.md. */

export { ChangeRunner } from "./change-runner.ts";
export { HolderCommand, holderFlags, holderHelp, nameText } from "./holder-command.ts";
export { splitCommand } from "./split-command.ts";
