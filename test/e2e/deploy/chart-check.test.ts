/** Runs the script of the chart's check with the variables of its Job. Shell functions stand in for the CLI and for DNS. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { skipIf } from "../../support/harness/skip.ts";
import { objectOf, render } from "./chart.ts";
import { missingPrograms } from "./tools.ts";

const archive = ["archive.enabled=true", "archive.url=s3://bucket", "archive.plaintext=true"];
const restore = ["restore.from=archive", "restore.url=s3://bucket"];
const USUAL_CHECK = "cluster resize 3 --steady 15s --wait 2m --except-last";

interface Situation {
  /** The values of the previous change. If they are given, the cluster has been created unless `isCreated` is false. */
  readonly installed?: readonly string[];
  readonly isCreated?: boolean;
  /** The pattern of the host names that resolve. By default, all do. */
  readonly resolving?: string;
  /** The exit code of each `metastore` command. */
  readonly exitCode?: number;
  readonly job?: string;
  /** The body of the shell function that stands in for `metastore`. By default, it prints "ran" and its arguments. */
  readonly cli?: string;
}

/** Returns the last `metastore` command that the check runs, or undefined. Rejects with its message if it fails. */
async function check(settings: readonly string[], situation: Situation = {}): Promise<string | undefined> {
  const {
    installed,
    isCreated = installed !== undefined,
    resolving = "*",
    exitCode = 0,
    job = "check",
    cli = 'echo "ran $*"',
  } = situation;
  const [{ command, env }] = objectOf(await render(settings), "Job", `-${job}`).spec.template.spec.containers;
  const variables = {
    ...(installed && objectOf(await render(installed), "ConfigMap").data),
    ...Object.fromEntries(env.map(({ name, value }) => [name, value])),
    CREATED: isCreated ? "existing" : "",
    PATH: process.env["PATH"],
  };
  const script = [
    `metastore() { ${cli}; return ${exitCode}; }`,
    `getent() { [[ $2 == ${resolving} ]]; }`,
    command.at(-1),
  ].join("\n");
  const { status, stdout, stderr } = spawnSync("bash", ["-c", script], { env: variables, encoding: "utf8" });
  if (status !== 0) throw new Error(`the check failed: ${stderr}`);
  return stdout.match(/(?<=^ran ).*/gm)?.at(-1);
}

describe("The Helm chart's check before a change", function () {
  this.timeout(120_000);
  const withoutPods = { resolving: "metastore.*", exitCode: 4 };

  before(function () {
    skipIf(this, missingPrograms("helm", "bash"));
  });

  it("passes before the first installation, and after one that formed no cluster", async () => {
    assert.equal(await check([]), undefined);
    assert.equal(
      await check(["image.tag=next"], { installed: [], isCreated: false, exitCode: 4 }),
      undefined,
    );
  });

  it("lets an empty cluster start only beside an archive that is known to be empty", async () => {
    assert.equal(await check(archive, { exitCode: 3 }), "archive status s3://bucket");
    for (const exitCode of [0, 6])
      await assert.rejects(check(archive, { exitCode }), /s3:\/\/bucket has data/);
    await assert.rejects(check(archive, { exitCode: 74 }), /cannot be read/);
    assert.equal(await check([...archive, ...restore]), undefined);
  });

  it("checks the members of a running cluster, even if its creation was not recorded", async () => {
    for (const isCreated of [true, false])
      assert.equal(await check(["image.tag=next"], { installed: [], isCreated }), USUAL_CHECK);
    await assert.rejects(check(["image.tag=next"], { installed: [], exitCode: 9 }));
  });

  it("accepts members that are down if the StatefulSet stays as it is", async () => {
    assert.equal(await check(archive, { installed: [] }), "cluster resize 3 --force --if-reachable");
  });

  it("is forced only by a new number, and never in a rollback", async () => {
    const forced = ["force=1", "image.tag=next"];
    assert.equal(await check(forced, { installed: [] }), "cluster resize 3 --force --if-reachable");
    assert.equal(await check(forced, { installed: ["force=1"] }), USUAL_CHECK);
    assert.equal(await check(forced, { installed: [], job: "rollback-check" }), USUAL_CHECK);
  });

  it("requires the member list for a shrink, even if it is forced", async () => {
    const installed = ["replicas=5"];
    assert.equal(await check(["force=1"], { installed }), "cluster resize 3 --force");
    await assert.rejects(check(["force=1"], { installed, ...withoutPods }), /cannot drop from 5 to 3/);
    assert.equal(await check(["recoverFrom=metastore-1"], { installed, ...withoutPods }), undefined);
  });

  it("passes if the pods were deleted or uninstalled, but not if DNS fails", async () => {
    assert.equal(await check(["image.tag=next"], { installed: [], ...withoutPods }), undefined);
    assert.equal(await check(archive, { isCreated: true }), undefined);
    await assert.rejects(check(["image.tag=next"], { installed: [], resolving: "none", exitCode: 4 }));
  });

  it("rejects a new restore over a cluster that has been created, but not values that have stayed", async () => {
    await assert.rejects(check(restore, { installed: [] }), /cannot restore/);
    await assert.rejects(
      check([...restore, "restore.chain=other"], { installed: restore }),
      /cannot restore/,
    );
    await check(restore, { installed: restore });
  });

  it("turns client TLS on and off only through allowPlaintext", async () => {
    const [off, optional] = [["tls.enabled=false"], ["tls.allowPlaintext=true"]];
    await assert.rejects(check([], { installed: off }), /from off to required/);
    await assert.rejects(check(off, { installed: [] }), /from required to off/);
    assert.equal(await check(optional, { installed: off }), USUAL_CHECK);
  });

  it("connects in plain text too with allowPlaintext, unless authentication is enabled", async () => {
    const optional = ["tls.allowPlaintext=true"];
    const endpointsIf = (status: string) =>
      check(optional, {
        installed: optional,
        cli: `if [ "$1" = auth ]; then echo "authentication is ${status}"; else echo "ran $METASTORE_ENDPOINTS"; fi`,
      });
    assert.match((await endpointsIf("disabled"))!, /^https:([^,]+),http:\1$/);
    assert.match((await endpointsIf("enabled"))!, /^https:[^,]+$/);
  });

  it("rejects a rollback to another volume size before it removes a member", async () => {
    const situation = { installed: ["storage.size=16Gi"], job: "rollback-check" };
    await assert.rejects(check(["replicas=1"], situation), /10Gi, but the volumes now have 16Gi/);
  });
});
