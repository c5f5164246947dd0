/** Plans the same choices through the CLI, the Node client and the console's store, which must agree because they share one engine. */

import assert from "node:assert/strict";
import { caveatLines } from "../../../src/cli/undo/index.ts";
import { allKeys, connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { caveatLine } from "../../../src/client/undo-api/undo.ts";
import { listsInMemory } from "../../../src/plan/index.ts";
import { isComplete, parseIds, planUndo } from "../../../src/undo/index.ts";
import { ApiError } from "../../../src/web-console/api-errors.ts";
import { RestStore } from "../../../src/web-console/changes/rest-store.ts";
import { cleanUp, metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

const INCOMPLETE_EXIT_CODE = 6;
/** The lines that a dry run prints besides its caveats. */
const OTHER_LINE = /^(This takes back changes|Dry run,|$)/;

interface Expected {
  readonly steps: readonly string[];
  readonly caveats: readonly string[];
  readonly isComplete: boolean;
}

const stepsText = (steps: Iterable<{ action: string; key: string }>) =>
  Array.from(steps, ({ action, key }) => `${action} ${key}`);

describe("the adapters of undo", function () {
  this.timeout(120_000);
  const clients: Record<string, MetaStoreClient> = {};
  let endpoint: string;
  let stateFolder: string;
  let root: MetaStoreClient;

  function cli(words: readonly string[], user = "root", env = {}) {
    const connection = {
      METASTORE_ENDPOINTS: endpoint,
      METASTORE_USER: `${user}:pw`,
      METASTORE_TIMEOUT: "1m",
    };
    return metastore([...words], { env: { ...connection, XDG_STATE_HOME: stateFolder, ...env } });
  }

  async function restStoreOf(name: string): Promise<RestStore> {
    const origin = `http://${endpoint.replace("http://", "")}`;
    const login = await fetch(`${origin}/v1/auth/token`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ name, password: "pw" }),
    });
    const authorization = `Bearer ${(await login.json()).token}`;
    return new RestStore(async (path, init) => {
      const response = await fetch(origin + path, { ...init, headers: { ...init.headers, authorization } });
      if (!response.ok) throw new ApiError(await response.json());
      return response;
    });
  }

  /** The client and the CLI show only the words of a caveat, so those stand for its kind. */
  async function assertAllPlan(id: string, expected: Expected, user = "root"): Promise<void> {
    const choice = { ids: parseIds(id), filter: {} };
    const { plan, caveats } = await planUndo(await restStoreOf(user), choice, {
      lists: listsInMemory(2 ** 24),
    });
    const results = Array.from(plan, (step) => [step, step.action] as const);
    assert.deepEqual(
      {
        steps: stepsText(plan),
        caveats: caveats.map(({ kind }) => kind),
        isComplete: isComplete(results, caveats),
      },
      expected,
    );

    const preview = await clients[user]!.previewUndo(id);
    assert.deepEqual(
      { steps: stepsText(preview.steps), caveats: preview.caveats, isComplete: preview.isComplete },
      { ...expected, caveats: caveats.map(caveatLine) },
    );

    const dryRun = await cli(["undo", id, "--dry-run"], user);
    const { stdout, exitCode } = await cli(["undo", id, "--yes", "--json"], user);
    assert.deepEqual(
      {
        steps: stepsText(JSON.parse(stdout.toString()).changes),
        caveats: dryRun.stderr.split("\n").filter((line) => !OTHER_LINE.test(line)),
        exitCode,
      },
      {
        steps: expected.steps,
        caveats: caveats.flatMap(caveatLines),
        exitCode: expected.isComplete ? 0 : INCOMPLETE_EXIT_CODE,
      },
    );
  }

  /** Creates a key and a user, and grants the user a role. Returns the operation's ID, and that of its entry for users and roles. */
  async function putAndGrant(name: string): Promise<{ id: string; authId: string }> {
    await root.auth.userAdd(name, "pw");
    const { id } = await root.operation();
    for (const words of [
      ["put", name, "bad"],
      ["user", "grant", name, "writer"],
    ]) {
      const { exitCode, stderr } = await cli(words, "root", { METASTORE_OPERATION: id });
      assert.equal(exitCode, 0, stderr);
    }
    const { stdout } = await cli(["log", "--auth", "--limit=1", "--json"]);
    return { id, authId: JSON.parse(stdout.toString()).changes[0].id };
  }

  before(async () => {
    stateFolder = temporaryFolder();
    ({ endpoint } = await startTestServer({
      flags: ["--listen-peer-urls=http://127.0.0.1:0", "--bcrypt-cost=4"],
    }));
    await cli(["auth", "enable", "--create-root"]);
    for (const name of ["root", "editor"])
      clients[name] = connect({ endpoints: endpoint, user: { name, password: "pw" }, timeoutMs: 60_000 });
    root = clients.root!;
    await root.auth.roleAdd("writer");
    await root.auth.roleGrantPermission("writer", "readWrite", allKeys);
    await root.auth.userAdd("editor", "pw");
    await root.auth.userGrantRole("editor", "writer");
  });
  after(() => {
    for (const client of Object.values(clients)) client.destroy();
    cleanUp();
  });

  it("agree on an operation with a later change of one key", async () => {
    const deploy = await root.operation();
    await deploy.put("a", "bad");
    await deploy.put("b", "bad");
    await clients.editor!.put("b", "later");
    await assertAllPlan(deploy.id, { steps: ["delete a", "conflict b"], caveats: [], isComplete: false });
  });

  it("agree that the undo of an operation that also grants a role is incomplete", async () => {
    const { id } = await putAndGrant("alice");
    await assertAllPlan(id, { steps: ["delete alice"], caveats: ["authSets"], isComplete: false });
    const { otherCaveats } = JSON.parse((await cli(["undo", id, "--dry-run", "--json"])).stdout.toString());
    assert.deepEqual(
      otherCaveats.map(({ kind, effect }) => [kind, effect]),
      [["authSets", "incomplete"]],
    );
  });

  it("agree that it is complete once the grant has been undone", async () => {
    const { id, authId } = await putAndGrant("bob");
    assert.equal((await cli(["undo", authId, "--yes"])).exitCode, 0);
    await assertAllPlan(id, { steps: ["delete bob"], caveats: [], isComplete: true });
  });

  it("do not mention the grant to a user without the root role", async () => {
    const { id } = await putAndGrant("carol");
    await assertAllPlan(id, { steps: ["delete carol"], caveats: [], isComplete: true }, "editor");
  });
});
