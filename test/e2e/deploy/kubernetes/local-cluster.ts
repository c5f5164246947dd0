/**
 * Runs Kubernetes from the programs on the PATH, with MetaStore as its etcd. Each node is a `Machine`. The workers are
 * linked to the control plane's node, which routes between them. No link leads to the host's network.
 */
import assert from "node:assert/strict";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { cpSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { missingPrograms, run } from "../tools.ts";
import { type Cluster, type ControlNetwork, kubeconfigPath, WORKER_COUNT } from "./cluster.ts";
import { PACKAGE_FILES, SANDBOX_IMAGE } from "./images.ts";
import { eventually } from "./kubectl.ts";
import { Machine, ownCgroups } from "./machine.ts";

const CONTROL_ADDRESS = "10.200.0.1";
const SERVICE_RANGE = "10.201.0.0/16";
const POD_RANGE = "10.202.0.0/16";
const CNI_FOLDERS = ["/usr/lib/cni", "/opt/cni/bin"];
const SPARE_VOLUMES_PER_NODE = 6;
const PROGRAMS = [
  ...["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy", "coredns"],
  ...["containerd", "ctr", "runc", "iptables", "ip", "unshare"],
];

interface Volume {
  readonly metadata: { readonly name: string; readonly labels: { readonly node: string } };
  readonly status: { readonly phase: string };
}

export const control = new Machine("control");
const workers = Array.from({ length: WORKER_COUNT }, (_, i) => new Machine(`worker-${i + 1}`));
const numberOf = (machine: Machine): number => workers.indexOf(machine) + 1;
const addressOf = (machine: Machine): string =>
  machine === control ? CONTROL_ADDRESS : `10.200.${numberOf(machine)}.2`;
const podRangeOf = (machine: Machine): string => `10.202.${numberOf(machine)}.0/24`;
const workerNamed = (node: string): Machine =>
  workers.find(({ name }) => name === node) ?? assert.fail(`no worker has the name ${node}`);
const cniFolder = (): string | undefined => CNI_FOLDERS.find((folder) => existsSync(join(folder, "ptp")));
const kubeconfigFlag = `--kubeconfig=${kubeconfigPath}`;
const kubectl = (...args: string[]): Promise<string> => control.run("kubectl", kubeconfigFlag, ...args);

/** Copies the checkout's build, so that it can be rebuilt while the cluster runs. Returns the command of the copy. */
export function installMetastore(): [string, string] {
  for (const name of PACKAGE_FILES)
    cpSync(join(repositoryRoot, name), join(control.folder, "package", name), { recursive: true });
  return [process.execPath, join(control.folder, "package/bin/run.js")];
}

/** Starts the control plane on the store that `storeFlags` name. Several controller managers elect a leader. */
export async function startControlPlane(storeFlags: readonly string[], managerCount = 1): Promise<void> {
  // The default route leads to a bridge without ports, so packets for a node that is off get no response.
  await control.configureNetwork(
    "link add void up arp off type bridge",
    `address add ${CONTROL_ADDRESS}/32 dev void`,
    "route add default dev void",
  );
  const token = randomUUID();
  const authority = join(control.folder, "lib/certificates/apiserver.crt");
  const kubeconfig = {
    apiVersion: "v1",
    kind: "Config",
    clusters: [
      {
        name: "local",
        cluster: { server: `https://${CONTROL_ADDRESS}:6443`, "certificate-authority": authority },
      },
    ],
    users: [{ name: "admin", user: { token } }],
    contexts: [{ name: "local", context: { cluster: "local", user: "admin" } }],
    "current-context": "local",
  };
  writeFileSync(kubeconfigPath, JSON.stringify(kubeconfig), { mode: 0o600 });
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2_048 });
  const signingKey = control.writeFile(
    "signing.key",
    `${privateKey.export({ type: "pkcs1", format: "pem" })}`,
  );

  control.startDaemon(
    "kube-apiserver",
    ...storeFlags,
    `--advertise-address=${CONTROL_ADDRESS}`,
    `--service-cluster-ip-range=${SERVICE_RANGE}`,
    "--cert-dir=/var/lib/certificates",
    "--authorization-mode=RBAC",
    `--token-auth-file=${control.writeFile("tokens.csv", `${token},admin,admin,system:masters\n`)}`,
    "--service-account-issuer=https://kubernetes.default.svc",
    `--service-account-key-file=${signingKey}`,
    `--service-account-signing-key-file=${signingKey}`,
    "--kubelet-preferred-address-types=InternalIP",
  );
  await eventually(() => kubectl("get", "--raw=/readyz"));
  const common = [kubeconfigFlag, "--secure-port=0"];
  control.startDaemon("kube-scheduler", ...common, "--leader-elect=false");
  const manager = [
    "kube-controller-manager",
    ...common,
    `--leader-elect=${managerCount > 1}`,
    `--root-ca-file=${authority}`,
    `--service-account-private-key-file=${signingKey}`,
    "--flex-volume-plugin-dir=/run/volume-plugins",
    // Half of the default, so that the scenario waits less for a dead node to be noticed.
    "--node-monitor-grace-period=25s",
  ];
  for (let i = 1; i <= managerCount; i++) control.keepRunning(`kube-controller-manager-${i}`, manager);
  const zone = ["kubernetes cluster.local {", `kubeconfig ${kubeconfigPath}`, "}"];
  const corefile = [". {", `bind ${CONTROL_ADDRESS}`, ...zone, "}"].join("\n");
  control.startDaemon("coredns", "-conf", control.writeFile("Corefile", corefile));
}

/** Starts the daemons that make a machine a node. */
export async function startNode(machine: Machine): Promise<void> {
  const ipam = { type: "host-local", subnet: podRangeOf(machine), routes: [{ dst: "0.0.0.0/0" }] };
  machine.writeFile("cni/pods.conflist", {
    cniVersion: "0.4.0",
    name: "pods",
    plugins: [{ type: "ptp", ipam }],
  });
  const containerd = `version = 2
    disabled_plugins = ["io.containerd.internal.v1.opt"]
    [plugins."io.containerd.grpc.v1.cri"]
    cni = { bin_dir = "${cniFolder()}", conf_dir = "${machine.folder}/cni" }
    sandbox_image = "${SANDBOX_IMAGE}"
    disable_apparmor = true
    disable_hugetlb_controller = true
    restrict_oom_score_adj = true`;
  machine.startDaemon("containerd", `--config=${machine.writeFile("containerd.toml", containerd)}`);
  await eventually(() => machine.run("ctr", "version"));
  const kubelet = machine.writeFile("kubelet.json", {
    apiVersion: "kubelet.config.k8s.io/v1beta1",
    kind: "KubeletConfiguration",
    containerRuntimeEndpoint: "unix:///run/containerd/containerd.sock",
    registerWithTaints:
      machine === control ? [{ key: "node-role.kubernetes.io/control-plane", effect: "NoSchedule" }] : [],
    clusterDomain: "cluster.local",
    clusterDNS: [CONTROL_ADDRESS],
    resolvConf: "",
    authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
    authorization: { mode: "AlwaysAllow" },
    // With this gate, the kubelet continues if it may not change a kernel setting or a limit.
    featureGates: { KubeletInUserNamespace: true },
    oomScoreAdj: 0,
    failCgroupV1: false,
    failSwapOn: false,
    volumePluginDir: "/run/volume-plugins",
    // The nodes share the host's disk, and a deleted image could not be pulled again.
    imageGCHighThresholdPercent: 100,
    evictionHard: { "nodefs.available": "0%", "imagefs.available": "0%" },
    nodeLeaseDurationSeconds: 20,
    // Brings a changed secret into the pods within seconds instead of a minute.
    syncFrequency: "10s",
  });
  const address = `--node-ip=${addressOf(machine)}`;
  machine.startDaemon(
    "kubelet",
    kubeconfigFlag,
    `--config=${kubelet}`,
    address,
    "--housekeeping-interval=1m",
  );
  // The size of the connection tracking table is a setting of the whole host.
  const hostSettings = ["--conntrack-max-per-core=0", "--oom-score-adj=0"];
  machine.startDaemon("kube-proxy", kubeconfigFlag, `--cluster-cidr=${POD_RANGE}`, ...hostSettings);
}

async function startWorker(worker: Machine): Promise<void> {
  await worker.powerOn();
  const gateway = `10.200.${numberOf(worker)}.1`;
  const link = `link add ${worker.name} netns ${control.pid} type veth peer name eth0 netns ${worker.pid}`;
  await run("ip", ...link.split(" "));
  await control.configureNetwork(
    `address add ${gateway}/24 dev ${worker.name}`,
    `link set ${worker.name} up`,
    `route add ${podRangeOf(worker)} via ${addressOf(worker)} src ${CONTROL_ADDRESS}`,
  );
  await worker.configureNetwork(
    `address add ${addressOf(worker)}/24 dev eth0`,
    "link set eth0 up",
    `route add default via ${gateway}`,
  );
  await startNode(worker);
}

/** Creates the folder of a local volume, and returns the object that describes it. */
function createVolume(worker: Machine): object {
  const name = `${worker.name}-${randomUUID().slice(0, 8)}`;
  mkdirSync(join(worker.folder, "lib/volumes", name), { recursive: true });
  const onNode = { key: "kubernetes.io/hostname", operator: "In", values: [worker.name] };
  return {
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name, labels: { node: worker.name } },
    spec: {
      storageClassName: "local",
      accessModes: ["ReadWriteOnce"],
      capacity: { storage: "16Gi" },
      local: { path: `/var/lib/volumes/${name}` },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [onNode] }] } },
    },
  };
}

const storageClass = {
  apiVersion: "storage.k8s.io/v1",
  kind: "StorageClass",
  metadata: { name: "local", annotations: { "storageclass.kubernetes.io/is-default-class": "true" } },
  provisioner: "kubernetes.io/no-provisioner",
  volumeBindingMode: "WaitForFirstConsumer",
  // Kubernetes then accepts a larger claim, although nothing expands a local folder.
  allowVolumeExpansion: true,
};

export const localCluster: Cluster = {
  missingSupport() {
    if (ownCgroups().length === 0) return "requires cgroup v1";
    if (cniFolder() === undefined) return `requires the CNI plugins in ${CNI_FOLDERS.join(" or ")}`;
    return missingPrograms(...PROGRAMS);
  },

  async up() {
    await control.powerOn();
    control.startDaemon(...installMetastore(), "serve", "--data-dir=/var/lib/metastore");
    await startControlPlane(["--etcd-servers=http://127.0.0.1:2379"]);
    // The control plane's node has a kube-proxy too, through which the tests reach Services.
    await Promise.all([startNode(control), ...workers.map(startWorker)]);
    const nodes = [control, ...workers].map(({ name }) => `node/${name}`);
    await eventually(() => kubectl("wait", "--for=condition=Ready", ...nodes));
    await this.provideVolumes();
  },

  async down() {
    for (const machine of [...workers, control]) await machine.powerOff();
  },

  async controlNetwork(): Promise<ControlNetwork> {
    const pid =
      control.pid ?? assert.fail("the control plane is not running; remove its files with the action down");
    return { pid, address: CONTROL_ADDRESS, nameserver: CONTROL_ADDRESS };
  },

  async loadImages(archivePath) {
    for (const { name } of workers) await this.powerOn(name);
    await Promise.all(
      workers.map((each) => each.run("ctr", "--namespace=k8s.io", "images", "import", archivePath)),
    );
  },

  async provideVolumes() {
    const volumes: Volume[] = JSON.parse(await kubectl("get", "persistentvolumes", "--output=json")).items;
    const created = workers.flatMap((worker) => {
      const spare = volumes.filter(
        ({ metadata, status }) => metadata.labels.node === worker.name && status.phase === "Available",
      );
      return Array.from({ length: SPARE_VOLUMES_PER_NODE - spare.length }, () => createVolume(worker));
    });
    const path = control.writeFile("volumes.json", {
      apiVersion: "v1",
      kind: "List",
      items: [storageClass, ...created],
    });
    await kubectl("apply", "--server-side", `--filename=${path}`);
  },

  async powerOff(node) {
    // Without its link, the node cannot tell anyone that its sockets have closed.
    await control.configureNetwork(`link delete ${node}`);
    await workerNamed(node).powerOff();
  },

  async powerOn(node) {
    if (workerNamed(node).pid === undefined) await startWorker(workerNamed(node));
  },

  volumesFolder: async (node) => join(workerNamed(node).folder, "lib/volumes"),
};
