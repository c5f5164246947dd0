/** Runs `metastore doctor` and the commands that it suggests, for its tests. */

import assert from "node:assert/strict";
import type { Finding, FindingId } from "../../../src/cli/doctor/finding.ts";
import { commandLines, diagnose, exitCodeOf, reportRecord } from "../../../src/cli/doctor/index.ts";
import type { CheckResult } from "../../../src/cli/doctor/report.ts";
import { type ConnectionFlagValues, toConnectOptions } from "../../../src/cli/framework/flags.ts";
import * as library from "../../../src/client/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import { shell } from "../support/cli-process.ts";

const waitMsMax = 90_000;

/** The JSON report with the exit code. */
export interface DoctorResult {
  readonly complete: boolean;
  readonly findings: readonly Finding[];
  readonly checks: readonly CheckResult[];
  readonly exitCode: number;
}

/** Runs the logic of the command in this process, which is faster than starting the CLI. */
export async function doctor(flags: ConnectionFlagValues): Promise<DoctorResult> {
  const options = await toConnectOptions(flags, {}, () => assert.fail("the test reads no password file"));
  const client = library.connect(options);
  try {
    const connected = { isTimeoutSet: false, client, library, options, timeoutMs: options.timeoutMs };
    const report = await diagnose(connected, await commandLines(flags, {}));
    return { ...JSON.parse(JSON.stringify(reportRecord(report))), exitCode: exitCodeOf(report) };
  } finally {
    client.destroy();
  }
}

/** Runs `doctor` until it reports the finding, and returns the finding with the whole result. */
export function reported(
  flags: ConnectionFlagValues,
  id: FindingId,
  member?: string,
): Promise<Finding & { readonly result: DoctorResult }> {
  return untilSucceeds(async () => {
    const result = await doctor(flags);
    const finding = result.findings.find(
      (each) => each.id === id && (member === undefined || each.member === member),
    );
    return { ...(finding ?? assert.fail(`${id} is missing in ${JSON.stringify(result)}`)), result };
  }, waitMsMax);
}

/** Runs `doctor` until it completes every check and reports none of the findings. */
export function cleared(flags: ConnectionFlagValues, ...ids: FindingId[]): Promise<void> {
  return untilSucceeds(async () => {
    const result = await doctor(flags);
    assert.ok(result.complete && !result.findings.some(({ id }) => ids.includes(id)), JSON.stringify(result));
  }, waitMsMax);
}

export function commandsOf({ fix }: Finding): string[] {
  return fix.flatMap(({ command }) => command ?? []);
}

/** Runs the commands of a finding, exactly as printed, in a shell. */
export async function runFix(
  finding: Finding,
  folder = ".",
  env: Record<string, string> = {},
): Promise<void> {
  const commands = commandsOf(finding);
  assert.notDeepEqual(commands, [], `${finding.id} must suggest a command`);
  const { exitCode, stderr } = await shell([`cd '${folder}'`, ...commands].join(" && "), env);
  assert.equal(exitCode, 0, `${commands.join("\n")}\n${stderr}`);
}
