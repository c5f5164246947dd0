/**
 * Starts a Kubernetes of one real node, with three controller managers and encrypted Secrets. Its store requires client
 * certificates, and is either MetaStore or etcd with the recorder of the systemd unit.
 */
import { randomBytes } from "node:crypto";
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { kubeconfigPath, stateFolder } from "../deploy/kubernetes/cluster.ts";
import { blockOf } from "../deploy/kubernetes/guide.ts";
import { packSandbox } from "../deploy/kubernetes/images.ts";
import { eventually } from "../deploy/kubernetes/kubectl.ts";
import {
  control,
  installMetastore,
  startControlPlane,
  startNode,
} from "../deploy/kubernetes/local-cluster.ts";
import { run } from "../deploy/tools.ts";

const MANAGER_COUNT = 3;
const STORE_URL = "https://127.0.0.1:2379";

/** A script that runs its arguments in the cluster's network, with contexts for kubectl, etcdctl and metastore. */
export const enterPath = join(stateFolder, "enter");
const changesFolder = join(stateFolder, "changes");
const pki = join(stateFolder, "pki");
/** The files of the store's clients, which have kubeadm's names. */
const client = {
  ca: join(pki, "ca.crt"),
  cert: join(pki, "healthcheck-client.crt"),
  key: join(pki, "healthcheck-client.key"),
};

export function connectToStore(): MetaStoreClient {
  const tls = { ca: readFileSync(client.ca), cert: readFileSync(client.cert), key: readFileSync(client.key) };
  return connect({ endpoints: STORE_URL, tls });
}

export const isOnEtcd = (): boolean => existsSync(changesFolder);

/** Replaces the paths of a kubeadm node with those of this cluster. */
const localize = (text: string): string =>
  text
    .replaceAll(/\/etc\/kubernetes\/pki\/etcd|\/run\/metastore-recorder/g, pki)
    .replaceAll("/var/lib/metastore-changes", changesFolder);

function writeEnterScript(): void {
  mkdirSync(join(stateFolder, "bin"));
  symlinkSync(join(repositoryRoot, "bin/run.js"), join(stateFolder, "bin/metastore"));
  // ETCDCTL_ENDPOINTS would take precedence over the context of metastore.
  const etcdctl = `${findProgram("etcdctl")} --cacert ${client.ca} --cert ${client.cert} --key ${client.key}`;
  writeFileSync(join(stateFolder, "bin/etcdctl"), `#!/bin/sh\nexec ${etcdctl} "$@"\n`, { mode: 0o700 });
  const variables = {
    PATH: `${stateFolder}/bin:${process.env["PATH"]}`,
    KUBECONFIG: kubeconfigPath,
    KUBECACHEDIR: join(stateFolder, "cache"),
    METASTORE_CONFIG: join(stateFolder, "contexts.yaml"),
    XDG_STATE_HOME: join(stateFolder, "state"),
    METASTORE_TIMEOUT: "30s",
  };
  const exports = Object.entries(variables).map(([name, value]) => `export ${name}='${value}'`);
  const lines = ["#!/bin/sh", ...exports, `exec nsenter --target=${control.pid} --net "$@"`];
  writeFileSync(enterPath, `${lines.join("\n")}\n`, { mode: 0o700 });
}

async function startStore(isEtcd: boolean): Promise<void> {
  const metastore = installMetastore();
  await run(...metastore, "cert", "init", "store=127.0.0.1", "root", "--dir", pki);
  cpSync(join(pki, "ca.pem"), client.ca);
  cpSync(join(pki, "root.pem"), client.cert);
  cpSync(join(pki, "root.key"), client.key);
  const flags = [
    ...["--data-dir=/var/lib/store", "--client-cert-auth", `--trusted-ca-file=${client.ca}`],
    ...[`--listen-client-urls=${STORE_URL}`, `--advertise-client-urls=${STORE_URL}`],
    ...[`--cert-file=${pki}/store.pem`, `--key-file=${pki}/store.key`],
  ];
  if (isEtcd) control.startDaemon("etcd", ...flags);
  else control.startDaemon(...metastore, "serve", ...flags);
  await eventually(() => run(enterPath, "etcdctl", "endpoint", "health"));

  let addContext = blockOf("add-context", ["docs/operations/undo-etcd.md"]);
  if (isEtcd) {
    const unit = localize(
      readFileSync(join(repositoryRoot, "deploy/systemd/metastore-recorder.service"), "utf8"),
    );
    const args = /^ExecStart=.* metastore (.*) \$RECORD_FLAGS/m.exec(unit)![1]!.split(" ");
    control.keepRunning("recorder", ["env", /^Environment=(.*)/m.exec(unit)![1]!, ...metastore, ...args]);
    await eventually(() => control.run("grep", "started the recorder", "/var/log/recorder.log"));
  } else addContext = addContext.replace(/--changes \S+/, "");
  await run(enterPath, "bash", "-euc", localize(addContext));
}

/** Imports the only image, which contains BusyBox. */
async function loadImage(): Promise<void> {
  const root = join(stateFolder, "image");
  cpSync(findProgram("busybox")!, join(root, "bin/busybox"), { dereference: true });
  for (const name of ["sh", "sleep", "httpd"]) symlinkSync("busybox", join(root, "bin", name));
  await control.run("ctr", "--namespace=k8s.io", "images", "import", await packSandbox(root));
}

export async function startCluster(isEtcd: boolean): Promise<void> {
  await control.powerOn();
  writeEnterScript();
  await startStore(isEtcd);
  const keys = [{ name: "first", secret: randomBytes(32).toString("base64") }];
  const encryption = control.writeFile("encryption.json", {
    apiVersion: "apiserver.config.k8s.io/v1",
    kind: "EncryptionConfiguration",
    resources: [{ resources: ["secrets"], providers: [{ aescbc: { keys } }] }],
  });
  const storeFlags = [
    ...[`--etcd-servers=${STORE_URL}`, `--etcd-cafile=${client.ca}`],
    ...[`--etcd-certfile=${client.cert}`, `--etcd-keyfile=${client.key}`],
    ...["--etcd-compaction-interval=10s", `--encryption-provider-config=${encryption}`],
  ];
  await startControlPlane(storeFlags, MANAGER_COUNT);
  await startNode(control);
  await loadImage();
  await eventually(() => run(enterPath, "kubectl", "wait", "--for=condition=Ready", `node/${control.name}`));
  await run(enterPath, "kubectl", "taint", "node", control.name, "node-role.kubernetes.io/control-plane-");
}
