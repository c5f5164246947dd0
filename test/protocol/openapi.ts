/**
 * Runs Schemathesis against the OpenAPI document of a temporary member. The run fails if a response has a 5xx
 * status or does not conform to the document, or if the member exits.
 *
 * Usage: `npm test -- openapi [--minutes N] [--seed N]`. `schemathesis` must be on the PATH.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { findProgram, ServerProcess } from "../support/harness/index.ts";
import { printVerdict } from "../support/harness/summary.ts";

const { values: flags } = parseArgs({
  options: { minutes: { type: "string", default: "2" }, seed: { type: "string", default: "1" } },
});

const checks = [
  "not_a_server_error",
  "status_code_conformance",
  "response_headers_conformance",
  "content_type_conformance",
  "response_schema_conformance",
];

/** Schemathesis loads this Python module. It changes the generated requests as `restrictions` describes. */
const hooks = `
import schemathesis

@schemathesis.hook
def before_call(context, case, kwargs):
    if case.operation.label.startswith("GET /v1/watch/"):
        # The first id is in the future, unless the requested revision is even later.
        is_far = len(str((case.query or {}).get("revision", ""))) > 14
        case.headers = {**(case.headers or {}), "Last-Event-ID": "ended" if is_far else "999999999999999"}
    if case.operation.label == "POST /v1/members" and isinstance(case.body, dict):
        if case.body.get("isLearner", False) is False:
            case.body["isLearner"] = True
        # A generated string is almost never a URL.
        if isinstance(case.body.get("peerUrls"), list) and len(case.body["peerUrls"]) == 1:
            case.body["peerUrls"] = ["http://127.0.0.1:1"]
`;

const restrictions = `No operation is excluded, but these cases are:
- GET /v1/watch/{key}: streams that stay open. Each request has a Last-Event-ID from which it cannot resume.
- POST /v1/members: voting members, because they would never start and the quorum would be lost. Learners are added.
- Requests with authentication enabled, and the promotion of a running learner.`;

async function main(): Promise<boolean> {
  const program = findProgram("schemathesis");
  if (program === undefined) throw new Error("schemathesis is not on the PATH; install it with pip");
  const seconds = Math.ceil(Number(flags.minutes) * 60);
  if (!(seconds > 0)) throw new Error("--minutes must be a positive number");
  const folder = mkdtempSync(join(tmpdir(), "metastore-openapi-"));
  let server: ServerProcess | undefined;
  try {
    server = await ServerProcess.start({ kind: "metastore", folder });
    writeFileSync(join(folder, "hooks.py"), hooks);
    console.log(restrictions);
    const args = [
      "run",
      `http://${server.endpoint}/v1/openapi.json`,
      `--checks=${checks.join(",")}`,
      `--max-time=${seconds}`,
      `--seed=${flags.seed}`,
      "--continue-on-failure",
    ];
    const env = { ...process.env, SCHEMATHESIS_HOOKS: join(folder, "hooks.py") };
    const [code] = await once(spawn(program, args, { cwd: folder, env, stdio: "inherit" }), "close");
    if ((await server.stop()) === 0) return code === 0;
    console.log(`The member did not exit with code 0:\n${server.logTail()}`);
    return false;
  } finally {
    await server?.kill();
    rmSync(folder, { recursive: true, force: true });
  }
}

process.exitCode = printVerdict(await main());
