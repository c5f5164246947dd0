/**
 * Runs the commands of undo-kubernetes.md and undo-etcd.md in docs/operations/ as they are written there, each after Kubernetes has
 * compacted the mistake. The tests run on MetaStore, and on etcd with the recorder of the systemd unit.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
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

const read = (path: string): string => readFileSync(join(repositoryRoot, path), "utf8");
const GUIDES = read("docs/operations/undo-kubernetes.md") + read("docs/operations/undo-etcd.md");
const UNIT = read("deploy/systemd/metastore-recorder.service");
/** Enough objects for three transactions. */
const CONFIG_MAPS = 300;
/** Time between the writes in a busy namespace. */
const WRITE_PAUSE_MS = 50;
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

describe("The guides for mistakes in Kubernetes", () => {
  for (const kind of ["etcd", "MetaStore"] as const)
    describe(`on ${kind}`, function () {
      defineTests.call(this, kind);
    });
});

function defineTests(this: Mocha.Suite, kind: "etcd" | "MetaStore"): void {
  this.timeout(600_000);
  let folder: string | undefined;
  let store: Store;
  let server: ApiServer;
  let controllers: Program;
  let recorder: Program | undefined;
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

  /** Replaces the paths and addresses of a kubeadm node with those of this test. */
  const localize = (text: string): string =>
    text
      .replaceAll("/etc/kubernetes/pki/etcd", join(folder!, "pki"))
      .replaceAll("/var/lib/metastore-changes", join(folder!, "changes"))
      .replaceAll("https://127.0.0.1:2379", store.endpoints.join())
      .replaceAll("127.0.0.1:2383", "127.0.0.1:0");

  /** Runs a block of the guides with further flags, checks its exit code, and returns its output. `names` replace the examples. */
  async function follow(
    name: string,
    {
      flags = "",
      status = 0,
      names = {},
    }: { flags?: string; status?: number; names?: Record<string, string> } = {},
  ): Promise<string> {
    let block = new RegExp(`<!-- test: ${name} -->\n\`\`\`sh\n(.*?)\`\`\``, "s").exec(GUIDES)![1]!;
    for (const [example, actual] of Object.entries(names)) block = block.replace(example, actual);
    const script = `metastore() { "$NODE" "$CLI" "$@" ${flags}; }\n${localize(block)}`;
    const [node, cli] = metastoreCommand([]);
    const program = new Program(["env", `NODE=${node}`, `CLI=${cli}`, "bash", "-euc", script], { env });
    assert.equal(await program.exited, status, program.describe());
    return program.stdout;
  }

  const undoNamespace = (shop: string, status = 0) =>
    follow("undo-namespace", { flags: "--yes", status, names: { shop } });

  /** Starts the command of the systemd unit with certificates that have kubeadm's names. */
  async function startRecorder(): Promise<Program> {
    const pki = join(folder!, "pki");
    mkdirSync(pki);
    const { ca, cert, key } = store.filesOf("root");
    const files = { "ca.crt": ca, "healthcheck-client.crt": cert, "healthcheck-client.key": key };
    for (const [name, source] of Object.entries(files)) copyFileSync(source, join(pki, name));
    const unit = localize(UNIT).replaceAll("/run/metastore-recorder", pki);
    const args = /^ExecStart=.* metastore (.*) \$RECORD_FLAGS/m.exec(unit)![1]!.split(" ");
    const program = new Program(["env", /^Environment=(.*)/m.exec(unit)![1]!, ...metastoreCommand(args)], {
      env,
    });
    await until(
      () => program.stderr.includes("started the recorder") || !program.isRunning,
      "the recorder has started",
    );
    assert.ok(program.isRunning, program.describe());
    return program;
  }

  /** Updates a ConfigMap until the returned function is called, which returns the last data that was written. */
  function keepWriting(path: string): () => Promise<object> {
    let isStopped = false;
    const writing = (async () => {
      for (let count = 0; ; count++) {
        const data = { count: String(count) };
        await update(path, { data });
        if (isStopped) return data;
        await sleep(WRITE_PAUSE_MS);
      }
    })();
    // The caller gets the error when it stops the writes.
    writing.catch(() => undefined);
    return () => {
      isStopped = true;
      return writing;
    };
  }

  async function assertRestored(namespace: string, expected: object): Promise<void> {
    assert.deepEqual(await contentsOf(namespace), expected);
    restored.set(namespace, expected);
  }

  before(async function () {
    const missing = [
      "kube-apiserver",
      "kube-controller-manager",
      "bash",
      ...(kind === "etcd" ? ["etcd"] : []),
    ].filter((name) => !findProgram(name));
    skipIf(this, missing.length > 0 && `not on the PATH: ${missing.join(", ")}`);
    checkBuild();
    folder = mkdtempSync(join(tmpdir(), "metastore-kubernetes-undo-"));
    env = { ...process.env, XDG_CONFIG_HOME: folder, XDG_STATE_HOME: folder, METASTORE_TIMEOUT: "30s" };
    store = await Store.prepare(
      join(folder, "store"),
      3,
      join(folder, "certificates"),
      kind === "etcd" ? ["etcd"] : undefined,
    );
    await store.makeCertificates("root", "kubernetes");
    await store.start();
    if (kind === "etcd") {
      // As with kubeadm, etcd requires a client certificate and has no users.
      recorder = await startRecorder();
      await follow("add-context");
    } else {
      await store.enableAuth("kubernetes");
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
      ];
      await (await metastore("context", "add", "test", "--use", ...connection)).succeed();
    }

    const encryption = join(folder, "encryption.json");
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
    await Promise.all([controllers?.kill(), server?.stop(), recorder?.kill()]);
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
    await untilCompacted();

    await controllers.kill();
    await undoNamespace("stuck");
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
    await untilCompacted();

    await controllers.kill();
    controllers = startControllerManager(folder!, server);
    await createNamespace("after-restart");
    await undoNamespace("operated");
    await untilCount("operated", "pods", 1);
    await assertRestored("operated", expected);
  });

  it("restores every object of a deleted namespace with its UID, and keeps the changes to other namespaces", async () => {
    for (const name of ["shop", "shop-staging", "specs", "busy"]) await createNamespace(name);
    await create("busy", "configmaps", "counter");
    await create("specs", "services", "shop", { spec: { ports: [{ port: 80 }] } });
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
    const specs = await contentsOf("specs");

    const stopWriting = keepWriting(pathOf("busy", "configmaps", "counter"));
    const first = revisionOf(await send("DELETE", namespacePath("shop")));
    await update(pathOf("shop-staging", "configmaps", "changed"), { data: { during: "the deletion" } });
    await send("DELETE", pathOf("shop-staging", "configmaps", "shop"));
    const other = await contentsOf("shop-staging");
    await untilStatus(namespacePath("shop"), 404);
    await send("DELETE", "/api/v1/persistentvolumes/removed");
    await untilStatus("/api/v1/persistentvolumes/removed", 404);
    await untilCompacted();

    const log = await metastore("log", "--rev", `${first}..`);
    const inShop = log.stdout.split("\n").filter((line) => /namespace shop$|\/shop\/|\/leases\//.test(line));
    assert.match(
      inShop.join("\n"),
      new RegExp(`^${first}\\+\\d+\\.\\S+\t.*\tdeleted the Kubernetes namespace shop$`),
      log.describe(),
    );
    const plan = JSON.parse(await follow("undo-namespace", { flags: "--dry-run -o json" }));
    assert.equal(plan.fromRevision, first);
    assert.equal(plan.atomic, false);
    const secret = plan.changes.find(({ resource }: { resource: string }) => resource === "secrets");
    assert.equal(secret.namespace, "shop");
    assert.match(Buffer.from(secret.valueB64, "base64").toString(), /^k8s:enc:aescbc:/);
    await follow("undo-namespace", { flags: "--yes" });
    const data = await stopWriting();
    assert.deepEqual((await send("GET", pathOf("busy", "configmaps", "counter"))).data, data);

    await untilCount("shop", "pods", 2);
    await assertRestored("shop", expected);
    await assertRestored("shop-staging", other);
    await assertRestored("specs", specs);
    await untilStatus(`/apis/networking.k8s.io/v1/ipaddresses/${service.spec!.clusterIP}`, 200);
    await untilPhase("/api/v1/persistentvolumes/retained", "Bound");
    await untilPhase(pathOf("shop", "persistentvolumeclaims", "removed"), "Lost");
  });

  it("restores a namespace named specs without the Services of other namespaces", async () => {
    await createNamespace("bystander");
    await create("bystander", "services", "web", { spec: { ports: [{ port: 80 }] } });
    const expected = await contentsOf("specs");
    await send("DELETE", namespacePath("specs"));
    await send("DELETE", pathOf("bystander", "services", "web"));
    await untilStatus(namespacePath("specs"), 404);
    await untilCompacted();

    await undoNamespace("specs");
    await assertRestored("specs", expected);
    assert.deepEqual(await list("bystander", "services"), []);
  });

  it("restores an overwritten ConfigMap", async () => {
    const path = pathOf("shop", "configmaps", "app-config");
    await create("shop", "configmaps", "app-config", { data: { color: "blue" } });
    const expected = await contentsOf("shop");
    await update(path, { data: { color: "wrong" } });
    await untilCompacted();

    const [id] = (await follow("find-object")).split("\t");
    await follow("undo-object", { flags: "--yes", names: { $ID: id! } });
    await assertRestored("shop", expected);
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

    await untilCompacted();
    await undoNamespace("again", 6);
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
    const readAll = () => Promise.all(mistakes.map(async ([, path]) => essenceOf(await send("GET", path))));
    const expected = await readAll();
    const revisions = new Map<string, number>();
    for (const [key, path, overwrite] of mistakes) {
      if (overwrite) revisions.set(key, revisionOf(await update(path, overwrite)));
      else await send("DELETE", path);
    }
    await untilCompacted();

    for (const [key] of mistakes) {
      const log = await follow("find-object", {
        names: { "shop/app-config": key.split("/").slice(-2).join("/") },
      });
      const revision = revisions.get(key) ?? Number.parseInt(log, 10);
      const line = new RegExp(
        `^(${revision}\\b\\S*)\t.*\t${revisions.has(key) ? "changed" : "deleted"} ${key}$`,
        "m",
      );
      const id = line.exec(log)?.[1] ?? assert.fail(log);
      // The controller has updated the status of the overwritten Deployment since.
      const hasLaterChange = key.endsWith("/overwritten");
      if (hasLaterChange) await follow("undo-object", { flags: "--yes", status: 6, names: { $ID: id } });
      await follow("undo-object", {
        flags: hasLaterChange ? "--yes --overwrite" : "--yes",
        names: { $ID: id },
      });
    }
    assert.deepEqual(await readAll(), expected);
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
}
