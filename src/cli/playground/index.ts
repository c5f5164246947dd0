/** Runs a temporary cluster of child processes on this host, for `metastore playground`. See ../DESIGN.md. */
export { LocalCluster, type LocalClusterOptions } from "./local-cluster.ts";
export type { ExitStatus, MemberProcess, Program } from "./member-process.ts";
export {
  disconnectedVariables,
  type ShellVariables,
  serveShell,
  startInBackground,
  unusualPort,
  variablesToUnset,
} from "./shell-session.ts";
