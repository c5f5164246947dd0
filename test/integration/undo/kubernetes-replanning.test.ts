/** Changes Kubernetes' objects between the plan of an undo and its write, through the stores of the client and of the console. */

import assert from "node:assert/strict";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { Journal, listsInMemory } from "../../../src/plan/index.ts";
import { apply, parseIds, planUndo } from "../../../src/undo/index.ts";
import { RestStore } from "../../../src/web-console/changes/rest-store.ts";
import { cleanUp, startTestServer } from "../support/cli-process.ts";

const DEFINITION = "/registry/apiextensions.k8s.io/customresourcedefinitions/octopodes.example.com";
const OWNER = "/registry/example.com/octopodes/shop/paul";
const WEB = "/registry/deployments/shop/web";
const ownerReference = { apiVersion: "example.com/v1", kind: "Octopus", name: "paul", uid: "owner" };

const objectText = (uid: string, fields = {}, metadata = {}) =>
  JSON.stringify({ apiVersion: "v1", kind: "Object", metadata: { uid, ...metadata }, ...fields });

/** Plans an undo, and returns the function that writes it. That returns the outcomes. */
type Adapter = (id: string) => Promise<() => Promise<string[]>>;

describe("an undo whose Kubernetes objects change after its plan was made", function () {
  this.timeout(120_000);
  let client: MetaStoreClient;
  let endpoint: string;

  const adapters: Record<string, Adapter> = {
    async "the client"(id) {
      const plan = await client.previewUndo(id);
      return async () => (await plan.apply()).steps.map(({ outcome }) => outcome);
    },
    async "the console's store"(id) {
      const store = new RestStore(async (path, init) => {
        const response = await fetch(`http://${endpoint.replace("http://", "")}${path}`, init);
        return response.ok ? response : assert.fail(await response.text());
      });
      const planned = await planUndo(
        store,
        { ids: parseIds(id), filter: {} },
        { lists: listsInMemory(2 ** 24) },
      );
      const options = {
        ...planned,
        retryMs: 0,
        isStale: true,
        stop: new AbortController().signal,
      };
      return async () =>
        Array.from(
          (await apply(store, new Journal(planned.plan), options)).results(),
          ([, outcome]) => outcome,
        );
    },
  };
  const good = objectText("web", { spec: "good" }, { ownerReferences: [ownerReference] });

  /** Takes an object from its owner, and returns the ID of that change. */
  async function makeMistake(): Promise<string> {
    await client.put(DEFINITION, objectText("definition", { spec: { names: { kind: "Octopus" } } }));
    await client.put(OWNER, objectText("owner"));
    await client.put(WEB, good);
    await client.put(WEB, objectText("web", { spec: "bad" }));
    return `${(await client.get(WEB))!.revision}`;
  }

  before(async () => {
    ({ endpoint } = await startTestServer({ flags: ["--listen-peer-urls=http://127.0.0.1:0"] }));
    client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });

  for (const [name, planWith] of Object.entries(adapters)) {
    it(`overwrites a new status through ${name}`, async () => {
      const write = await planWith(await makeMistake());
      await client.put(WEB, objectText("web", { spec: "bad", status: { readyReplicas: 1 } }));
      assert.deepEqual([await write(), (await client.get(WEB))?.string()], [["overwrite"], good]);
    });

    it(`gives an object no owner that has been deleted, through ${name}`, async () => {
      const write = await planWith(await makeMistake());
      await client.delete(OWNER);
      assert.deepEqual(await write(), ["kept"]);
    });
  }
});
