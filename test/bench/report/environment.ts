import { spawnSync } from "node:child_process";
import { cpus, totalmem } from "node:os";
import { repositoryRoot, versionOf } from "../../support/harness/index.ts";

/** Returns the Markdown list of a run's conditions: command, date, commit, machine, versions and method. */
export function conditionLines(method: string, etcdProgram: string | undefined): string[] {
  const machine = `${cpus().length} × ${cpus()[0]?.model.trim()}, ${Math.round(totalmem() / 2 ** 30)} GiB, ${process.platform}`;
  const etcd = etcdProgram === undefined ? "" : `, ${versionOf(etcdProgram, "--version")}`;
  return [
    `- command: \`${["npm run bench --", ...process.argv.slice(2)].join(" ")}\``,
    `- date: ${new Date().toISOString().slice(0, 10)}`,
    `- commit: ${currentCommit()}`,
    `- machine: ${machine}`,
    `- versions: Node ${process.version}${etcd}`,
    `- method: ${method}`,
    "",
  ];
}

function currentCommit(): string {
  const git = spawnSync("git", ["rev-parse", "--short", "HEAD"], { cwd: repositoryRoot, encoding: "utf8" });
  return git.status === 0 ? git.stdout.trim() : "unknown";
}
