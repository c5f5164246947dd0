/** The logic of `lock`, `elect`, `run` and `watch KEY -- COMMAND`. See src/cli/DESIGN.md. */

export { ChangeRunner } from "./change-runner.ts";
export { EnvironmentFollower } from "./environment-follower.ts";
export { HolderCommand, holderFlags, holderHelp, nameText } from "./holder-command.ts";
export { assertStartable } from "./job.ts";
export { readVariables } from "./read-variables.ts";
export { splitCommand } from "./split-command.ts";
export { exitLike } from "./stand-in.ts";
export { Supervisor } from "./supervisor.ts";
