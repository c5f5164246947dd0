/** Encodes Kubernetes objects as kube-apiserver stores them. The field numbers are those of k8s.io/api's protobuf schema files. */

import { createHash } from "node:crypto";

type Field = string | number | Fields;
type Fields = { readonly [number: number]: Field | Field[] | undefined };

/** Times are Unix times in seconds. */
export interface Pod {
  readonly name: string;
  readonly namespace: string;
  readonly createdAt: number;
  node?: string;
  /** The time of the kubelet's last report. */
  reportedAt?: number;
  restartCount: number;
  deletedAt?: number;
}

const podConditions = [
  "PodReadyToStartContainers",
  "Initialized",
  "Ready",
  "ContainersReady",
  "PodScheduled",
];
const nodeConditions = ["MemoryPressure", "DiskPressure", "PIDPressure", "Ready"];
const variables = ["LOG_LEVEL", "DATABASE_URL", "CACHE_URL", "OTEL_EXPORTER_OTLP_ENDPOINT", "REGION", "PORT"];

export const hashOf = (text: string): string => createHash("sha256").update(text).digest("hex");
const uidOf = (name: string) => hashOf(name).replace(/(.{8})(.{4})(.{4})(.{4})(.{12}).*/, "$1-$2-$3-$4-$5");
const imageOf = (app: string) => `registry.example.com/${app}@sha256:${hashOf(app)}`;
const mapOf = (pairs: Record<string, Field>) =>
  Object.entries(pairs).map(([key, value]) => ({ 1: key, 2: value }));
const resources = mapOf({ cpu: { 1: "500m" }, memory: { 1: "512Mi" } });

/** Returns the entries of `managedFields` for the names, and for the items of a list. */
const owned = (names: string) => Object.fromEntries(names.split(" ").map((name) => [`f:${name}`, {}]));
const ownedItems = (key: string, items: readonly string[], fields: object) =>
  Object.fromEntries(items.map((item) => [`k:{"${key}":"${item}"}`, { ".": {}, ...fields }]));

const managed = {
  lease: JSON.stringify({ "f:spec": owned("holderIdentity leaseDurationSeconds renewTime") }),
  event: JSON.stringify(
    owned("count firstTimestamp involvedObject lastTimestamp message reason source type"),
  ),
  podSpec: JSON.stringify({
    "f:metadata": owned("generateName labels ownerReferences"),
    "f:spec": {
      "f:containers": ownedItems("name", ["main"], {
        "f:env": ownedItems("name", variables, owned("name value")),
        ...owned(
          "image imagePullPolicy name ports resources terminationMessagePath terminationMessagePolicy",
        ),
      }),
      ...owned("dnsPolicy enableServiceLinks restartPolicy schedulerName terminationGracePeriodSeconds"),
    },
  }),
  podStatus: JSON.stringify({
    "f:status": {
      "f:conditions": ownedItems(
        "type",
        podConditions,
        owned("lastProbeTime lastTransitionTime status type"),
      ),
      ...owned("containerStatuses hostIP hostIPs phase podIP podIPs startTime"),
    },
  }),
  nodeStatus: JSON.stringify({
    "f:status": {
      "f:conditions": ownedItems("type", nodeConditions, owned("lastHeartbeatTime message reason status")),
      ...owned("allocatable capacity images nodeInfo"),
    },
  }),
};

export function encodeLease(name: string, createdAt: number, now: number, microseconds: number): Buffer {
  return envelope("coordination.k8s.io/v1", "Lease", {
    1: {
      ...metadata(name, "kube-node-lease", createdAt),
      13: { 1: "Node", 3: name, 4: uidOf(name), 5: "v1" },
      17: manager("kubelet", now, managed.lease),
    },
    2: { 1: name, 2: 40, 4: { 1: now, 2: 1_000 * microseconds } },
  });
}

export function encodeNode(name: string, createdAt: number, now: number): Buffer {
  return envelope("v1", "Node", {
    1: {
      ...metadata(name, "", createdAt),
      11: mapOf({
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/hostname": name,
        "kubernetes.io/os": "linux",
      }),
      17: manager("kubelet", now, managed.nodeStatus, "status"),
    },
    2: { 1: "10.244.0.0/24", 3: `cloud:///zone-a/i-${hashOf(name).slice(0, 17)}` },
    3: {
      1: resources,
      2: resources,
      4: nodeConditions.map((type) => ({
        1: type,
        2: type === "Ready" ? "True" : "False",
        3: { 1: now },
        4: { 1: createdAt },
        5: `Kubelet${type}`,
      })),
      7: { 1: uidOf(`machine ${name}`), 2: uidOf(`system ${name}`), 3: uidOf(`boot ${name}`), 7: "v1.34.3" },
      // Each node has 32 of the cluster's 256 images.
      8: hashOf(name)
        .match(/../g)!
        .map((app) => ({ 1: [imageOf(`app-${app}`), `registry.example.com/app-${app}:v1`], 2: 90_000_000 })),
    },
  });
}

export function encodePod(pod: Pod): Buffer {
  const { name, namespace, createdAt, node, reportedAt, deletedAt } = pod;
  const owner = name.slice(0, name.lastIndexOf("-"));
  const volume = `kube-api-access-${hashOf(name).slice(0, 5)}`;
  return envelope("v1", "Pod", {
    1: {
      ...metadata(name, namespace, createdAt),
      2: `${owner}-`,
      9: deletedAt && { 1: deletedAt },
      11: mapOf({ "app.kubernetes.io/name": namespace, "pod-template-hash": owner.slice(-10) }),
      13: { 1: "ReplicaSet", 3: owner, 4: uidOf(owner), 5: "apps/v1", 6: 1, 7: 1 },
      17: [
        manager("kube-controller-manager", createdAt, managed.podSpec),
        ...(reportedAt ? [manager("kubelet", reportedAt, managed.podStatus, "status")] : []),
      ],
    },
    2: {
      1: {
        1: volume,
        2: { 26: { 1: [{ 4: { 2: 3_607, 3: "token" } }, { 3: { 1: { 1: "kube-root-ca.crt" } } }] } },
      },
      2: {
        1: "main",
        2: imageOf(namespace),
        6: { 1: "http", 3: 8_080, 4: "TCP" },
        7: variables.map((variable) => ({ 1: variable, 2: `${variable.toLowerCase()}.${namespace}.svc` })),
        8: { 1: resources, 2: resources },
        9: { 1: volume, 2: 1, 3: "/var/run/secrets/kubernetes.io/serviceaccount" },
        13: "/dev/termination-log",
        14: "IfNotPresent",
      },
      3: "Always",
      6: "ClusterFirst",
      8: "default",
      10: node,
      19: "default-scheduler",
      22: ["not-ready", "unreachable"].map((taint) => ({
        1: `node.kubernetes.io/${taint}`,
        2: "Exists",
        4: "NoExecute",
        5: 300,
      })),
    },
    3: reportedAt ? podStatus(pod, reportedAt) : { 1: "Pending" },
  });
}

function podStatus({ name, namespace, createdAt, restartCount }: Pod, now: number): Fields {
  return {
    1: "Running",
    2: podConditions.map((type) => ({
      1: type,
      2: "True",
      4: { 1: type.endsWith("Ready") ? now : createdAt },
    })),
    6: `10.244.${Buffer.from(hashOf(name), "hex").subarray(0, 2).join(".")}`,
    7: { 1: createdAt },
    8: {
      1: "main",
      2: { 2: { 1: { 1: now } } },
      5: restartCount,
      6: imageOf(namespace),
      7: imageOf(namespace),
      8: `containerd://${hashOf(`${name} ${restartCount}`)}`,
    },
  };
}

export function encodeEvent(name: string, pod: Pod, reason: string, now: number): Buffer {
  return envelope("v1", "Event", {
    1: { ...metadata(name, pod.namespace, pod.createdAt), 17: manager("kubelet", now, managed.event) },
    2: {
      1: "Pod",
      2: pod.namespace,
      3: pod.name,
      4: uidOf(pod.namespace + pod.name),
      5: "v1",
      7: "spec.containers{main}",
    },
    3: reason,
    4: `${reason} container main in pod ${pod.namespace}/${pod.name}`,
    5: { 1: "kubelet", 2: pod.node },
    6: { 1: pod.createdAt },
    7: { 1: now },
    8: pod.restartCount + 1,
    9: "Normal",
  });
}

function metadata(name: string, namespace: string, createdAt: number): Fields {
  return { 1: name, 3: namespace, 5: uidOf(namespace + name), 8: { 1: createdAt } };
}

function manager(name: string, time: number, fields: string, subresource = ""): Fields {
  return { 1: name, 2: "Update", 3: "v1", 4: { 1: time }, 6: "FieldsV1", 7: { 1: fields }, 8: subresource };
}

function envelope(apiVersion: string, kind: string, object: Fields): Buffer {
  return Buffer.from(`k8s\0${encode({ 1: { 1: apiVersion, 2: kind }, 2: object })}`, "latin1");
}

/** Returns one character for each byte. With a buffer for each field, encoding would take most of the benchmark's time. */
function encode(fields: Fields): string {
  let text = "";
  for (const name in fields) {
    const number = Number(name);
    const values = fields[number] ?? [];
    for (const value of Array.isArray(values) ? values : [values]) {
      const data = typeof value === "object" ? encode(value) : value;
      if (typeof data === "number") text += varint(8 * number) + varint(data);
      else text += varint(8 * number + 2) + varint(data.length) + data;
    }
  }
  return text;
}

function varint(value: number): string {
  return value < 0x80
    ? String.fromCharCode(value)
    : String.fromCharCode(0x80 | (value & 0x7f)) + varint(value >>> 7);
}
