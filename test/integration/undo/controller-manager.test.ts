/** Runs the CLI and the client against the Lease of a controller manager. The test writes the keys as Kubernetes would. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { compare, connect, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, startCli, startTestServer, temporaryFolder } from "../support/cli-process.ts";

const LEASE = "/registry/leases/kube-system/kube-controller-manager";
const SHOP = "/registry/configmaps/shop/";
const PROMPT_TIMEOUT_MS = 60_000;

const objectText = (name: string, metadata = {}, spec = {}) =>
  JSON.stringify({ apiVersion: "v1", kind: "Object", metadata: { name, uid: name, ...metadata }, spec });

describe("undo of a cascade while Kubernetes' controller manager runs", function () {
  this.timeout(180_000);
  let client: MetaStoreClient;
  let env: Record<string, string>;
  let renewals: NodeJS.Timeout;
  /** The last revision before the deletion. */
  let good: number;

  const elect = (holderIdentity: string, leaseDurationSeconds = 1) =>
    client.put(
      LEASE,
      objectText("lease", {}, { holderIdentity, leaseDurationSeconds, acquireTime: new Date() }),
    );
  const holder = async () => JSON.parse((await client.get(LEASE))!.string()).spec.holderIdentity;
  const names = async () =>
    (await client.kv.range(prefix(SHOP))).kvs.map((kv) => kv.keyString().slice(SHOP.length)).join(" ");
  const undo = (...flags: string[]) => ["undo", `${good + 1}..`, "--deleted", ...flags];
  async function run(args: readonly string[], code = 0): Promise<string> {
    const { exitCode, stderr } = await metastore(args, { env });
    assert.equal(exitCode, code, stderr);
    return stderr;
  }
  async function renew(): Promise<void> {
    const lease = await client.get(LEASE);
    if (lease?.string().includes("host_"))
      await client.txn({
        if: [compare.revision(LEASE).equals(lease.revision)],
        then: [op.put(LEASE, lease.string())],
      });
  }
  /** Runs the undo on a terminal, and agrees to both questions. */
  async function agreeAfter(meanwhile: () => Promise<unknown>): Promise<string> {
    const command = [process.execPath, join(await buildCli(), "bin/run.js"), ...undo()];
    const terminal = PseudoTerminal.run(command, { env, columns: 200 });
    await terminal.shows("Continue?", 0, PROMPT_TIMEOUT_MS);
    await meanwhile();
    terminal.type("y");
    await terminal.shows("This will pause", 0, PROMPT_TIMEOUT_MS);
    assert.match(await holder(), /^host_/);
    terminal.type("y");
    const { code, output } = await terminal.end();
    assert.equal(code, 0, output);
    return output;
  }

  beforeEach(async () => {
    const { endpoint } = await startTestServer({ flags: ["--listen-peer-urls=http://127.0.0.1:0"] });
    env = { METASTORE_ENDPOINTS: endpoint, METASTORE_TIMEOUT: "1m", XDG_STATE_HOME: temporaryFolder() };
    client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
    await elect("host_1");
    const ownerReferences = [{ apiVersion: "v1", kind: "ConfigMap", name: "owner", uid: "owner" }];
    for (const name of ["owner", "other"]) await client.put(SHOP + name, objectText(name));
    for (const name of ["a", "b"]) await client.put(SHOP + name, objectText(name, { ownerReferences }));
    good = (await client.kv.range("a")).header.revision;
    for (const name of ["owner", "a"]) await client.delete(SHOP + name);
    renewals = setInterval(() => void renew().catch(() => undefined), 200);
  });

  afterEach(() => {
    clearInterval(renewals);
    client.destroy();
    cleanUp();
  });

  it("writes nothing with --yes or a false confirmation, even after the manager has restarted", async () => {
    assert.match(await run(undo("--yes", "--controllers-stopped"), 6), /--pause-controllers/);
    await assert.rejects(client.undo(`${good + 1}..${good + 2}`), {
      problem: "controllerManager",
      message: /--pause-controllers/,
    });
    assert.deepEqual([await names(), await holder()], ["b other", "host_1"]);
    await elect("host_2");
    await run(undo("--yes"), 6);
    assert.equal(await names(), "b other");
  });

  it("needs --controllers-stopped if there is no Lease", async () => {
    await client.delete(LEASE);
    assert.match(await run(undo("--yes", "--pause-controllers"), 6), /--controllers-stopped/);
    await run(undo("--yes", "--controllers-stopped"));
    assert.equal(await names(), "a b other owner");
  });

  it("checks and pauses the manager for a rollback too", async () => {
    const rollback = ["rollback", SHOP, "--prefix", `--rev=${good}`, "--yes"];
    await run(rollback, 6);
    await run([...rollback, "--pause-controllers"]);
    assert.deepEqual([await names(), await holder()], ["a b other owner", ""]);
  });

  it("asks for the pause, and restores only the cascade, if the manager continues it after the plan", async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    const output = await agreeAfter(() =>
      Promise.all(["b", "other"].map((name) => client.delete(SHOP + name))),
    );
    assert.match(output, /Also restoring 1 object.*Not included: other changes to 1 key/s);
    assert.deepEqual([await names(), await holder()], ["a b owner", ""]);
  });

  it("gives the Lease back on Ctrl-C", async () => {
    await elect("host_1", 600);
    const program = await startCli(undo("--yes", "--pause-controllers"), env);
    await program.prints("Pausing");
    assert.equal(await program.kill("SIGINT"), 130);
    assert.deepEqual([await names(), await holder()], ["b other", "host_1"]);
  });

  it("needs the pause again to resume a plan", async () => {
    await run(["quota", "set", SHOP, "--max-keys=2"]);
    const { stderr } = await metastore(undo("--yes", "--pause-controllers"), { env });
    const file = /\S+\.plan/.exec(stderr)?.[0] ?? assert.fail(stderr);
    await client.quotas.remove(SHOP);
    await elect("host_2");
    assert.match(await run(["resume", file], 6), /--pause-controllers/);
    assert.equal(await names(), "b other");
    await run(["resume", file, "--pause-controllers"]);
    assert.deepEqual([await names(), await holder()], ["a b other owner", ""]);
  });
});
