/**
 * Runs data-driven traces against the Raft core: `npm test -- raft-traces [--update] DIR...`. `--update` rewrites the files whose
 * output differs. Exits with 1 if a trace fails, and with 64 on a usage error.
 *
 * A trace is a text file that drives the core step by step, and records what each step must print. Each directive is a command,
 * optional input lines, a `----` separator, and the expected output up to the next blank line. The format is that of etcd-io/raft,
 * so its traces run here unchanged, in the version that `../compatibility/etcd-suites/go.mod` pins. Their log lines are not
 * compared, because MetaStore has its own.
 *
 * MetaStore's own traces are in `testdata/`, and can use further directives:
 *
 * - `read-index I CONTEXT` requests a read index on node I.
 * - `report-snapshot I J [failed]` reports to node I the outcome of its snapshot transfer to node J.
 * - `add-nodes ... inflight-bytes=N max-size-per-msg=N max-uncommitted-size=N` sets size limits, in bytes. For `max-size-per-msg`
 *   and `max-committed-size-per-ready`, an entry counts as its data plus 16 bytes. The other limits count only the data.
 */
import { runTraces } from "./run-traces.ts";

const args = process.argv.slice(2);
const places = args.filter((argument) => !argument.startsWith("--"));
const isUpdate = args.includes("--update");
if (places.length === 0 || args.some((argument) => argument.startsWith("--") && argument !== "--update")) {
  process.stderr.write("usage: npm test -- raft-traces [--update] DIR...\n");
  process.exitCode = 64;
} else {
  process.exitCode = runTraces(places, { isUpdate, print: (line) => process.stdout.write(`${line}\n`) });
}
