/** Runs the commands of docs/operations/undo-kubernetes.md as they are written there, each after Kubernetes has compacted the mistake. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { checkBuild, findProgram, repositoryRoot } from "../../../support/harness/index.ts";
import { until, untilSucceeds } from "../../../support/harness/polling.ts";
import { metastoreCommand, Program } from "../../../support/harness/program.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { ApiServer } from "./api-server.ts";
import { startControllerManager } from "./control-plane.ts";
import { forEachConcurrently } from "./objects.ts";
import { Store } from "./store.ts";
import { namesOf, podTemplate } from "./workload.ts";

const RUNBOOK = join(repositoryRoot, "docs/operations/undo-kubernetes.md");
/** Enough objects for three transactions. */
const CONFIG_MAPS = 300;
/** Time for which the restored objects must stay. */
const OBSERVED_MS = 120_000;

/** The resources that are compared, with their API groups. EndpointSlices are not, because their controller may replace them. */
const COMPARED = {
  configmaps: "/api/v1",
  secrets: "/api/v1",
  serviceaccounts: "/api/v1",
  services: "/api/v1",
  endpoints: "/api/v1",
  persistentvolumeclaims: "/api/v1",
  deployments: "/apis/apps/v1",
  replicasets: "/apis/apps/v1",
  widgets: "/apis/example.com/v1",
};
const GROUPS = { ...COMPARED, pods: "/api/v1" };
type Resource = keyof typeof GROUPS;

interface ApiObject {
  readonly metadata: {
    readonly name: string;
    readonly uid: string;
    readonly resourceVersion: string;
    readonly deletionTimestamp?: string;
  };
  readonly spec?: { readonly clusterIP?: string };
  readonly data?: object;
  readonly status?: { readonly phase?: string; readonly conditions?: readonly object[] };
}

const widgetDefinition = {
  metadata: { name: "widgets.example.com" },
  spec: {
    group: "example.com",
    scope: "Namespaced",
    names: { plural: "widgets", kind: "Widget" },
    versions: [
      {
        name: "v1",
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } },
      },
    ],
  },
};
const widgetType = { apiVersion: "example.com/v1", kind: "Widget" };

function deploymentSpec(app: string, image: string): object {
  const template = { ...podTemplate(app), spec: { containers: [{ name: app, image }] } };
  return { replicas: 1, selector: { matchLabels: { app } }, template };
}

describe("The runbook for mistakes in Kubernetes", function () {
  this.timeout(600_000);
  let folder: string | undefined;
  let store: Store;
  let server: ApiServer;
  let controllers: Program;
  let env: NodeJS.ProcessEnv;
  /** The expected contents of each namespace that a test has restored. */
  const restored = new Map<string, object>();

  const pathOf = (namespace: string, resource: Resource, name = ""): string =>
    `${GROUPS[resource]}/namespaces/${namespace}/${resource}${name && `/${name}`}`;
  const namespacePath = (name: string): string => `/api/v1/namespaces/${name}`;
  const send = async (method: string, path: string, body?: object): Promise<ApiObject> =>
    JSON.parse(await server.expect(method, path, body));
  const create = (namespace: string, resource: Resource, name: string, fields = {}, metadata = {}) =>
    send("POST", pathOf(namespace, resource), { metadata: { name, ...metadata }, ...fields });
  const update = (path: string, fields: object) =>
    untilSucceeds(async () => send("PUT", path, { ...(await send("GET", path)), ...fields }));
  const list = async (namespace: string, resource: Resource): Promise<ApiObject[]> =>
    JSON.parse(await server.expect("GET", pathOf(namespace, resource))).items;
  const untilCount = (namespace: string, resource: Resource, count: number) =>
    until(
      async () => (await list(namespace, resource)).length === count,
      `${namespace} has ${count} ${resource}`,
    );
  const untilPhase = (path: string, phase: string) =>
    until(async () => (await send("GET", path)).status?.phase === phase, `${path} is ${phase}`);
  const untilStatus = (path: string, status: number) =>
    until(async () => (await server.call("GET", path)).status === status, `${path} has the status ${status}`);
  const revisionOf = ({ metadata }: ApiObject): number => Number(metadata.resourceVersion);
  const essenceOf = ({ metadata: { uid, deletionTimestamp }, spec, data }: ApiObject) => ({
    uid,
    deletionTimestamp,
    spec,
    data,
  });

  async function contentsOf(namespace: string): Promise<Record<string, object>> {
    const contents: Record<string, object> = {
      namespace: essenceOf(await send("GET", namespacePath(namespace))),
    };
    for (const resource of Object.keys(COMPARED) as Resource[])
      for (const object of await list(namespace, resource))
        contents[`${resource}/${object.metadata.name}`] = essenceOf(object);
    return contents;
  }

  /** Creates a namespace, and waits for the objects that the controllers add to it. */
  async function createNamespace(name: string): Promise<void> {
    await send("POST", "/api/v1/namespaces", { metadata: { name } });
    await untilCount(name, "serviceaccounts", 1);
    await untilCount(name, "configmaps", 1);
  }

  async function createBoundClaim(namespace: string, name: string): Promise<void> {
    const [accessModes, size] = [["ReadWriteOnce"], { storage: "1Gi" }];
    const spec = {
      accessModes,
      capacity: size,
      hostPath: { path: `/volumes/${name}` },
      persistentVolumeReclaimPolicy: "Retain",
    };
    await send("POST", "/api/v1/persistentvolumes", { metadata: { name }, spec });
    await create(namespace, "persistentvolumeclaims", name, {
      spec: { accessModes, volumeName: name, resources: { requests: size } },
    });
    await untilPhase(pathOf(namespace, "persistentvolumeclaims", name), "Bound");
  }

  async function metastore(...args: string[]): Promise<Program> {
    const program = new Program(metastoreCommand(args), { env });
    await program.exited;
    return program;
  }

  /** Waits until Kubernetes has compacted every revision so far. */
  async function untilCompacted(): Promise<void> {
    const { metadata } = await send("POST", pathOf("default", "configmaps"), {
      metadata: { generateName: "mark-" },
    });
    await store.waitUntilCompacted(Number(metadata.resourceVersion));
  }

  /** Runs a block of the runbook with further flags, checks its exit code, and returns its output. */
  async function follow(
    name: string,
    variables: Record<string, string | number>,
    flags = "",
    status = 0,
  ): Promise<string> {
    const block = new RegExp(`<!-- test: ${name} -->\n\`\`\`sh\n(.*?)\`\`\``, "s").exec(
      readFileSync(RUNBOOK, "utf8"),
    )![1];
    const assignments = Object.entries(variables).map((pair) => pair.join("="));
    const script = `metastore() { "$NODE" "$CLI" "$@" ${flags}; }\n${block}`;
    const [node, cli] = metastoreCommand([]);
    const program = new Program(
      ["env", `NODE=${node}`, `CLI=${cli}`, ...assignments, "bash", "-euc", script],
      { env },
    );
    assert.equal(await program.exited, status, program.describe());
    return program.stdout;
  }

  /** Returns the revisions of a namespace's deletion, chosen from the log as the runbook says. */
  async function findDeletion(NS: string): Promise<{ NS: string; FIRST: number; LAST: number | "" }> {
    await untilCompacted();
    const lines = (await follow("find-namespace", { NS })).trimEnd().split("\n");
    const revisions = (type: string) =>
      lines.filter((line) => line.includes(`\t${type} `)).map((line) => Number.parseInt(line, 10));
    return { NS, FIRST: revisions("changed").at(-1)!, LAST: revisions("deleted")[0] ?? "" };
  }

  async function assertRestored(namespace: string, expected: object): Promise<void> {
    assert.deepEqual(await contentsOf(namespace), expected);
    restored.set(namespace, expected);
  }

  before(async function () {
    const missing = ["kube-apiserver", "kube-controller-manager", "bash"].filter(
      (name) => !findProgram(name),
    );
    skipIf(this, missing.length > 0 && `not on the PATH: ${missing.join(", ")}`);
    checkBuild();
    folder = mkdtempSync(join(tmpdir(), "metastore-kubernetes-undo-"));
    env = { ...process.env, XDG_CONFIG_HOME: folder, XDG_STATE_HOME: folder };
    store = await Store.prepare(join(folder, "store"), 3, join(folder, "certificates"));
    await store.makeCertificates("root", "kubernetes");
    await store.start();
    await store.enableAuth("kubernetes");

    const encryption = join(folder, "encryption.json");
    const { ca, cert, key } = store.filesOf("root");
    const connection = [
      "--endpoints",
      store.endpoints.join(),
      "--cacert",
      ca,
      "--cert",
      cert,
      "--key",
      key,
      "--timeout",
      "30s",
    ];
    await (await metastore("context", "add", "test", "--use", ...connection)).succeed();

    const providers = [{ aescbc: { keys: [{ name: "test", secret: randomBytes(32).toString("base64") }] } }];
    const resources = [{ resources: ["secrets"], providers }];
    writeFileSync(
      encryption,
      JSON.stringify({
        apiVersion: "apiserver.config.k8s.io/v1",
        kind: "EncryptionConfiguration",
        resources,
      }),
    );
    server = await ApiServer.start(["kube-apiserver"], join(folder, "server"), {
      ...store.apiServerFlags("kubernetes"),
      "etcd-compaction-interval": "5s",
      "encryption-provider-config": encryption,
    });
    await send("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", widgetDefinition);
    await untilStatus(pathOf("default", "widgets"), 200);
    controllers = startControllerManager(folder, server);
  });

  after(async () => {
    await Promise.all([controllers?.kill(), server?.stop()]);
    await store?.close();
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true });
  });

  // The tests that restart the controller manager come first, so that no restart helps the others.
  it("restores a namespace that a finalizer keeps terminating, while the controller manager is stopped", async () => {
    await createNamespace("stuck");
    await create("stuck", "widgets", "blue", widgetType, { finalizers: ["example.com/never"] });
    const expected = await contentsOf("stuck");
    await send("DELETE", namespacePath("stuck"));
    await until(async () => (await send("GET", namespacePath("stuck"))).status?.conditions);
    const deletion = await findDeletion("stuck");

    await controllers.kill();
    await follow("revert-namespace", deletion, "--yes");
    controllers = startControllerManager(folder!, server);
    await assertRestored("stuck", expected);
  });

  it("restores the Deployment of a custom resource after a restart of the controller manager", async () => {
    await createNamespace("operated");
    const { uid } = (await create("operated", "widgets", "blue", widgetType)).metadata;
    const ownerReferences = [{ ...widgetType, name: "blue", uid }];
    await create(
      "operated",
      "deployments",
      "web",
      { spec: deploymentSpec("web", "web:1") },
      { ownerReferences },
    );
    await untilCount("operated", "pods", 1);
    const expected = await contentsOf("operated");
    await send("DELETE", namespacePath("operated"));
    // The garbage collector remembers an owner only if it is deleted before its dependents.
    await server.call("DELETE", pathOf("operated", "widgets", "blue"));
    await untilStatus(namespacePath("operated"), 404);
    const deletion = await findDeletion("operated");

    await controllers.kill();
    controllers = startControllerManager(folder!, server);
    await createNamespace("after-restart");
    await follow("revert-namespace", deletion, "--yes");
    await untilCount("operated", "pods", 1);
    await assertRestored("operated", expected);
  });

  it("restores every object of a deleted namespace with its UID, and keeps the changes to another namespace", async () => {
    for (const name of ["shop", "shop-staging"]) await createNamespace(name);
    for (const name of ["changed", "shop"]) await create("shop-staging", "configmaps", name);
    await create("shop", "deployments", "web", { spec: deploymentSpec("web", "web:1") });
    const service = await create("shop", "services", "web", {
      spec: { selector: { app: "web" }, ports: [{ port: 80 }] },
    });
    await untilCount("shop", "pods", 1);
    await untilCount("shop", "endpoints", 1);
    await forEachConcurrently(namesOf("item", CONFIG_MAPS), (name) =>
      create("shop", "configmaps", name, { data: { name } }),
    );
    for (const name of namesOf("password", 3))
      await create("shop", "secrets", name, { stringData: { name } });
    await create("shop", "widgets", "blue", { ...widgetType, spec: { size: 3 } });
    for (const name of ["retained", "removed"]) await createBoundClaim("shop", name);
    // The plan writes the second ReplicaSet in a later transaction than its Deployment.
    await update(pathOf("shop", "deployments", "web"), { spec: deploymentSpec("web", "web:2") });
    await untilCount("shop", "pods", 2);
    const expected = await contentsOf("shop");

    const first = revisionOf(await send("DELETE", namespacePath("shop")));
    await update(pathOf("shop-staging", "configmaps", "changed"), { data: { during: "the deletion" } });
    await send("DELETE", pathOf("shop-staging", "configmaps", "shop"));
    const other = await contentsOf("shop-staging");
    await untilStatus(namespacePath("shop"), 404);
    await send("DELETE", "/api/v1/persistentvolumes/removed");
    await untilStatus("/api/v1/persistentvolumes/removed", 404);
    const deletion = await findDeletion("shop");
    assert.equal(deletion.FIRST, first);

    const plan = JSON.parse(await follow("revert-namespace", deletion, "--dry-run -o json"));
    assert.equal(plan.atomic, false);
    const secret = plan.changes.find(({ resource }: { resource: string }) => resource === "secrets");
    assert.equal(secret.namespace, "shop");
    assert.match(Buffer.from(secret.valueB64, "base64").toString(), /^k8s:enc:aescbc:/);
    await follow("revert-namespace", deletion, "--yes");

    await untilCount("shop", "pods", 2);
    await assertRestored("shop", expected);
    await assertRestored("shop-staging", other);
    await untilStatus(`/apis/networking.k8s.io/v1/ipaddresses/${service.spec!.clusterIP}`, 200);
    await untilPhase("/api/v1/persistentvolumes/retained", "Bound");
    await untilPhase(pathOf("shop", "persistentvolumeclaims", "removed"), "Lost");
  });

  it("keeps the new objects of a namespace that was created again", async () => {
    await createNamespace("again");
    for (const name of ["lost", "replaced"])
      await create("again", "configmaps", name, { data: { age: "old" } });
    const { "configmaps/lost": lost } = await contentsOf("again");
    await send("DELETE", namespacePath("again"));
    await untilStatus(namespacePath("again"), 404);
    await createNamespace("again");
    for (const name of ["added", "replaced"])
      await create("again", "configmaps", name, { data: { age: "new" } });
    const expected = { ...(await contentsOf("again")), "configmaps/lost": lost };

    await follow("revert-namespace", await findDeletion("again"), "--yes", 6);
    await assertRestored("again", expected);
  });

  it("restores single objects that were deleted or overwritten", async () => {
    await createNamespace("single");
    await create("single", "secrets", "password", { stringData: { password: "old" } });
    await create("single", "services", "web", { spec: { ports: [{ port: 80 }] } });
    await create("single", "widgets", "blue", { ...widgetType, spec: { size: 3 } });
    // A rolling update would never end, because no pod becomes ready without a node.
    const recreating = (name: string, image: string) => ({
      spec: { ...deploymentSpec(name, image), strategy: { type: "Recreate" } },
    });
    for (const name of ["deleted", "overwritten"])
      await create("single", "deployments", name, recreating(name, "web:1"));
    await untilCount("single", "pods", 2);
    const mistakes: [key: string, path: string, overwrite?: object][] = [
      ["/registry/secrets/single/password", pathOf("single", "secrets", "password")],
      [
        "/registry/services/specs/single/web",
        pathOf("single", "services", "web"),
        { spec: { ports: [{ port: 81 }] } },
      ],
      [
        "/registry/example.com/widgets/single/blue",
        pathOf("single", "widgets", "blue"),
        { spec: { size: 0 } },
      ],
      ["/registry/deployments/single/deleted", pathOf("single", "deployments", "deleted")],
      [
        "/registry/deployments/single/overwritten",
        pathOf("single", "deployments", "overwritten"),
        recreating("overwritten", "bad"),
      ],
    ];
    const read = () => Promise.all(mistakes.map(async ([, path]) => essenceOf(await send("GET", path))));
    const expected = await read();
    const revisions = new Map<string, number>();
    for (const [key, path, overwrite] of mistakes) {
      if (overwrite) revisions.set(key, revisionOf(await update(path, overwrite)));
      else await send("DELETE", path);
    }
    await untilCompacted();

    for (const [KEY] of mistakes) {
      const log = await follow("find-object", { KEY });
      const FIRST = revisions.get(KEY) ?? Number.parseInt(log, 10);
      assert.match(
        log,
        new RegExp(
          `^${FIRST}\t.*\tkubernetes\t-\t${revisions.has(KEY) ? "changed" : "deleted"} ${KEY}$`,
          "m",
        ),
      );
      await follow("revert-object", { KEY, FIRST }, "--yes");
    }
    assert.deepEqual(await read(), expected);
    // The deleted Deployment gets a new ReplicaSet, and the overwritten one scales down the ReplicaSet of the mistake.
    await untilSucceeds(async () => {
      const images = JSON.stringify((await list("single", "pods")).map(({ spec }) => spec)).match(
        /"image":"[^"]*"/g,
      );
      assert.deepEqual(images, ['"image":"web:1"', '"image":"web:1"']);
    });
    restored.set("single", await contentsOf("single"));
  });

  it("leaves the restored objects as they are for two minutes", async () => {
    assert.ok(restored.size > 0, "no earlier test has restored a namespace");
    await sleep(OBSERVED_MS);
    assert.ok(controllers.isRunning, "the controller manager has exited");
    for (const [namespace, expected] of restored) assert.deepEqual(await contentsOf(namespace), expected);
  });
});
