/** Runs Kubernetes with kind, for hosts that have Docker and can reach an image registry. Its store is kind's etcd. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { missingPrograms, run } from "../tools.ts";
import { type Cluster, kubeconfigPath, stateFolder, WORKER_COUNT } from "./cluster.ts";

const NAME = "metastore";
/** The address that kubeadm gives the DNS Service in kind's default range. */
const NAMESERVER = "10.96.0.10";

const kind = (...args: string[]): Promise<string> => run("kind", ...args, `--name=${NAME}`);
const inspect = async (node: string, template: string): Promise<string> =>
  (await run("docker", "inspect", `--format=${template}`, node)).trim();

export const kindCluster: Cluster = {
  missingSupport: () => missingPrograms("kind", "docker"),

  async up() {
    const nodes = [
      { role: "control-plane" },
      ...Array.from({ length: WORKER_COUNT }, () => ({ role: "worker" })),
    ];
    const config = join(stateFolder, "kind.json");
    writeFileSync(config, JSON.stringify({ apiVersion: "kind.x-k8s.io/v1alpha4", kind: "Cluster", nodes }));
    await kind("create", "cluster", `--config=${config}`, `--kubeconfig=${kubeconfigPath}`, "--wait=5m");
    // The tests run in the network of the control plane's node, where the published port does not exist.
    const server = `--server=https://${(await this.controlNetwork()).address}:6443`;
    await run("kubectl", `--kubeconfig=${kubeconfigPath}`, "config", "set-cluster", `kind-${NAME}`, server);
  },

  async down() {
    await kind("delete", "cluster", `--kubeconfig=${kubeconfigPath}`);
  },

  async controlNetwork() {
    const node = `${NAME}-control-plane`;
    const address = await inspect(node, "{{.NetworkSettings.Networks.kind.IPAddress}}");
    return { pid: Number(await inspect(node, "{{.State.Pid}}")), address, nameserver: NAMESERVER };
  },

  async loadImages(archivePath) {
    await kind("load", "image-archive", archivePath);
  },

  // kind has a provisioner.
  provideVolumes: async () => {},

  // A container that is stopped and started may get another address, so only its processes are stopped.
  async powerOff(node) {
    await run("docker", "exec", node, "iptables", "--table=raw", "--insert=PREROUTING", "--jump=DROP");
    await run("docker", "exec", node, "iptables", "--table=raw", "--insert=OUTPUT", "--jump=DROP");
    await run("docker", "exec", node, "systemctl", "stop", "kubelet");
    await run("docker", "exec", node, "sh", "-c", "crictl ps --quiet | xargs -r crictl stop --timeout=0");
  },

  async powerOn(node) {
    await run("docker", "exec", node, "sh", "-ec", "iptables --table=raw --flush; systemctl start kubelet");
  },

  volumesFolder: async (node) =>
    `/proc/${await inspect(node, "{{.State.Pid}}")}/root/var/local-path-provisioner`,
};
