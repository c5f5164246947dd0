/** Deploys the workloads of the incidents, and observes them as their user would: with kubectl and through their Services. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { dirname, join } from "node:path";
import { repositoryRoot } from "../../support/harness/index.ts";
import { permissiveDefinition } from "../deploy/chart.ts";
import { SANDBOX_IMAGE } from "../deploy/kubernetes/images.ts";
import { apply, eventually, kubectl, list } from "../deploy/kubernetes/kubectl.ts";
import { control } from "../deploy/kubernetes/local-cluster.ts";
import { run } from "../deploy/tools.ts";

export const CHART_FOLDER = join(repositoryRoot, "test/e2e/undo-kubernetes/chart");
const CHAIN_COUNT = 5;
const REQUEST_TIMEOUT_MS = 5_000;
/** The resources that are compared. Controllers replace pods, Endpoints and EndpointSlices, so a request checks those. */
const COMPARED = [
  ...["configmaps", "secrets", "serviceaccounts", "services", "persistentvolumeclaims"],
  ...["deployments", "replicasets", "statefulsets", "jobs"],
];

interface ApiObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly uid: string;
    readonly labels?: object;
    readonly ownerReferences?: object;
    readonly deletionTimestamp?: string;
  };
  readonly spec?: object;
  readonly data?: object;
  readonly status?: { readonly completionTime?: string };
}

export type Contents = Record<string, object>;

export const uniqueName = (name: string): string => `${name}-${randomUUID().slice(0, 4)}`;

/** Returns the parts of the selected objects that only their user changes, and the time at which a Job has run. */
export async function contentsOf(...selection: string[]): Promise<Contents> {
  const result = JSON.parse(await kubectl("get", ...selection, "--output=json"));
  const objects: ApiObject[] = result.items ?? [result];
  return Object.fromEntries(
    objects.map(
      ({ kind, metadata: { name, uid, labels, ownerReferences, deletionTimestamp }, spec, data, status }) => [
        `${kind}/${name}`,
        { uid, labels, ownerReferences, deletionTimestamp, spec, data, completed: status?.completionTime },
      ],
    ),
  );
}

/** Returns the metadata of a dependent that has the name of its owner. */
const dependentOf = ({ apiVersion, kind, metadata: { name, uid } }: ApiObject) => ({
  name,
  ownerReferences: [{ apiVersion, kind, name, uid, controller: true, blockOwnerDeletion: true }],
});

/** The file on each volume. Its content is the volume's name. */
export const volumeFiles = new Map<string, string>();

export class Namespace {
  readonly name: string;
  /** The name of the CRD that only this namespace uses. */
  readonly definition: string;
  /** The response that each Service must give. */
  readonly responses = new Map<string, string>();
  readonly #resources = new Set(COMPARED);

  constructor(name: string) {
    this.name = uniqueName(name);
    this.definition = `databases.${this.name}.example.com`;
  }

  /** Runs kubectl in this namespace. Spaces separate the arguments. */
  kubectl(args: string): Promise<string> {
    return kubectl(`--namespace=${this.name}`, ...args.split(" "));
  }

  helm(...args: string[]): Promise<string> {
    return run("helm", `--namespace=${this.name}`, ...args);
  }

  apply<Item extends { metadata: object }>(items: readonly Item[]): Promise<void> {
    return apply(items.map((item) => ({ ...item, metadata: { ...item.metadata, namespace: this.name } })));
  }

  async create(): Promise<this> {
    await apply([{ apiVersion: "v1", kind: "Namespace", metadata: { name: this.name } }]);
    await eventually(() => this.kubectl("get serviceaccount/default configmap/kube-root-ca.crt"));
    return this;
  }

  /** Creates the namespace and a new volume, installs the chart, and waits until it works. */
  async deploy(
    policy: "Retain" | "Delete",
    install: () => Promise<unknown> = () => this.applyChart(),
  ): Promise<this> {
    await this.create();
    this.responses.set("web", "hello").set("db", await this.addVolume(policy));
    await install();
    await eventually(() => this.kubectl("wait --for=condition=Complete job/migrate"));
    await this.untilServing();
    return this;
  }

  /** Creates a volume for the claims of this namespace, or for one of them, and returns its name. */
  async addVolume(policy: "Retain" | "Delete", claim?: string): Promise<string> {
    const name = uniqueName(this.name);
    // Kubernetes erases a hostPath volume only if its path contains /tmp/.
    const file = control.writeFile(`tmp/${name}/index.html`, name);
    volumeFiles.set(name, file);
    const spec = {
      storageClassName: this.name,
      accessModes: ["ReadWriteOnce"],
      capacity: { storage: "1Gi" },
      hostPath: { path: dirname(file) },
      persistentVolumeReclaimPolicy: policy,
      ...(claim && { claimRef: { namespace: this.name, name: claim } }),
    };
    await apply([{ apiVersion: "v1", kind: "PersistentVolume", metadata: { name }, spec }]);
    return name;
  }

  /** Creates the claim of the chart on a new volume, as an operator does to restore a backup. */
  async addClaim(): Promise<void> {
    this.responses.set("db", await this.addVolume("Delete", "data"));
    await this.apply([
      { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "data" }, spec: this.#claimSpec },
    ]);
  }

  get #claimSpec(): object {
    return {
      storageClassName: this.name,
      accessModes: ["ReadWriteOnce"],
      resources: { requests: { storage: "1Gi" } },
    };
  }

  /** Applies a StatefulSet that deletes the claims of removed replicas. Its pods ignore SIGTERM, so a test decides when they end. */
  async applyReplicas(): Promise<void> {
    const labels = { app: "store" };
    const container = {
      name: "idle",
      image: SANDBOX_IMAGE,
      imagePullPolicy: "Never",
      command: ["sleep", "1000000"],
    };
    const spec = {
      replicas: 2,
      persistentVolumeClaimRetentionPolicy: { whenScaled: "Delete" },
      selector: { matchLabels: labels },
      template: {
        metadata: { labels },
        spec: { containers: [container], terminationGracePeriodSeconds: 3_600 },
      },
      volumeClaimTemplates: [{ metadata: { name: "data" }, spec: this.#claimSpec }],
    };
    const set = { apiVersion: "apps/v1", kind: "StatefulSet", metadata: { name: "store" }, spec };
    await this.kubectl(`apply --filename=${control.writeFile(`${this.name}.json`, set)}`);
    await this.untilReplicasRun();
  }

  async untilReplicasRun(): Promise<void> {
    await eventually(() => this.kubectl("wait --for=condition=Ready pod/store-0 pod/store-1"));
  }

  volumeOf(claim: string): Promise<string> {
    return this.kubectl(`get pvc ${claim} --output=jsonpath={.spec.volumeName}`);
  }

  get volume(): string {
    return this.responses.get("db") ?? assert.fail(`${this.name} has no volume`);
  }

  async applyChart(...flags: string[]): Promise<void> {
    const path = control.writeFile(`${this.name}.yaml`, await this.helm("template", CHART_FOLDER, ...flags));
    await this.kubectl(`apply --filename=${path}`);
  }

  /** Creates the namespace with custom resources. Each owns a StatefulSet, which owns a Secret. */
  async deployChains(): Promise<this> {
    await this.create();
    const apiVersion = `${this.name}.example.com/v1`;
    await apply([permissiveDefinition(apiVersion, "Database")]);
    this.#resources.add(this.definition);
    const names = Array.from({ length: CHAIN_COUNT }, (_, i) => `chain${i}`);
    await eventually(() =>
      this.apply(names.map((name) => ({ apiVersion, kind: "Database", metadata: { name } }))),
    );
    // A foreground deletion ends only once the garbage collector has discovered the new resource.
    await this.apply([{ apiVersion, kind: "Database", metadata: { name: "probe" } }]);
    await this.kubectl(`delete ${this.definition} probe --cascade=foreground`);
    const containers = [{ name: "idle", image: SANDBOX_IMAGE, imagePullPolicy: "Never" }];
    await this.#addDependents(this.definition, (app) => ({
      apiVersion: "apps/v1",
      kind: "StatefulSet",
      spec: {
        selector: { matchLabels: { app } },
        template: { metadata: { labels: { app } }, spec: { containers, terminationGracePeriodSeconds: 1 } },
      },
    }));
    await this.#addDependents("statefulsets", (name) => ({
      apiVersion: "v1",
      kind: "Secret",
      stringData: { name },
    }));
    await this.untilChainsRun();
    return this;
  }

  async #addDependents(ownerResource: string, fieldsOf: (name: string) => object): Promise<void> {
    const owners = await list<ApiObject>(ownerResource, `--namespace=${this.name}`);
    await this.apply(
      owners.map((owner) => ({ ...fieldsOf(owner.metadata.name), metadata: dependentOf(owner) })),
    );
  }

  addConfigMaps(count: number): Promise<void> {
    const names = Array.from({ length: count }, (_, i) => `item-${i}`);
    return this.apply(
      names.map((name) => ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data: { name } })),
    );
  }

  untilChainsRun(): Promise<void> {
    return this.untilCount("pods --field-selector=status.phase=Running", CHAIN_COUNT);
  }

  untilCount(selection: string, count: number): Promise<void> {
    return eventually(async () => {
      const names = (await this.kubectl(`get ${selection} --output=name`)).split("\n").filter(Boolean);
      assert.equal(names.length, count, `${this.name} has these ${selection}: ${names}`);
    });
  }

  async untilServing(): Promise<void> {
    for (const [service, expected] of this.responses) {
      const address = await this.kubectl(`get service ${service} --output=jsonpath={.spec.clusterIP}`);
      await eventually(async () => {
        const options = { signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) };
        const text = await fetch(`http://${address}:8080`, options).then(
          (response) => response.text(),
          String,
        );
        assert.equal(text, expected, `the Service ${this.name}/${service} responds with: ${text}`);
      });
    }
  }

  /** Waits until only the pod with this greeting is left. */
  async untilRolledOut(greeting: string): Promise<void> {
    this.responses.set("web", greeting);
    await this.untilServing();
    await this.kubectl("rollout status deployment/web");
    await this.untilCount("pods --selector=app=web", 1);
  }

  async contents(): Promise<Contents> {
    return {
      ...(await contentsOf("namespace", this.name)),
      ...(await contentsOf([...this.#resources].join(), `--namespace=${this.name}`)),
    };
  }

  /** Lists the pods and their containers. The result changes if one is replaced or restarted. */
  pods(): Promise<string> {
    const columns =
      ":.metadata.name,:.metadata.uid,:.metadata.deletionTimestamp,:.status.containerStatuses[*].containerID";
    return this.kubectl(`get pods --output=custom-columns=${columns}`);
  }
}

/** Gives a new status to each existing object that a question names, as controllers do at any time. Returns their number. */
export async function changeStatuses(question: string): Promise<number> {
  const named =
    /^overwrite +(Deployment|StatefulSet|Namespace|PersistentVolume(?:Claim)?) (?:(\S+)\/)?(\S+)$/gm;
  const matches = [...question.matchAll(named)];
  for (const [, kind, namespace = "default", name] of matches) {
    const message = randomUUID();
    const status =
      kind === "PersistentVolume"
        ? { message }
        : { conditions: [{ type: "Probed", status: "True", message }] };
    const patch = `--patch=${JSON.stringify({ status })}`;
    await kubectl("patch", `--namespace=${namespace}`, kind!, name!, "--subresource=status", patch);
  }
  return matches.length;
}

/** Waits until the garbage collector has deleted a new object whose owner does not exist, and so has worked off its queue. */
export async function untilGarbageIsCollected(): Promise<void> {
  const type = { apiVersion: "v1", kind: "ConfigMap" };
  const metadata = dependentOf({ ...type, metadata: { name: uniqueName("garbage"), uid: randomUUID() } });
  await apply([{ ...type, metadata }]);
  await eventually(async () =>
    assert.equal(await kubectl("get", "configmap", metadata.name, "--ignore-not-found"), ""),
  );
}
