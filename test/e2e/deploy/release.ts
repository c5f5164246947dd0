/** Does the work of the StatefulSet controller and of the client service for one release of the chart. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { isDeepStrictEqual } from "node:util";
import { NAMESPACE, objectOf, render } from "./chart.ts";
import { type Machine, Pod, startContainer } from "./pod.ts";
import { waitUntil } from "./tools.ts";

const CLIENT_PORT = 2379;
export const clientHost = `metastore.${NAMESPACE}.svc.cluster.local`;

export class Release {
  /** The current pods by ordinal. */
  readonly pods = new Map<number, Pod>();
  /** All pods that were ever created. */
  readonly history: Pod[] = [];
  readonly #machine: Machine;
  readonly #service = createServer((socket) => this.#forward(socket));
  readonly #settings: string[] = [];
  #manifests = "";
  #connections = 0;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  get ordinals(): number[] {
    return Array.from({ length: this.#statefulSet.replicas }, (_, ordinal) => ordinal);
  }

  get #statefulSet() {
    return objectOf(this.#manifests, "StatefulSet").spec;
  }

  /** Starts the client service at the network's gateway address. */
  async open(): Promise<void> {
    await once(this.#service.listen(CLIENT_PORT, this.#machine.network.gateway), "listening");
  }

  async close(): Promise<void> {
    await this.delete([...this.pods.keys()], "KILL");
    this.#service.close();
  }

  /** Renders the chart with further settings and updates the config map, without touching the pods. */
  async configure(...settings: string[]): Promise<void> {
    this.#settings.push(...settings);
    this.#manifests = await render(this.#settings);
    const folder = join(this.#machine.folder, "metastore");
    mkdirSync(folder, { recursive: true });
    for (const [name, text] of Object.entries(objectOf(this.#manifests, "ConfigMap").data)) {
      writeFileSync(join(folder, "next"), text);
      renameSync(join(folder, "next"), join(folder, name));
    }
  }

  /** Acts like `helm upgrade --install --reuse-values --wait`. Outdated pods are replaced one at a time. */
  async upgrade(...settings: string[]): Promise<void> {
    await this.configure(...settings);
    const { ordinals } = this;
    await this.delete(
      [...this.pods.keys()].filter((ordinal) => !ordinals.includes(ordinal)),
      "TERM",
    );
    await this.create(ordinals.filter((ordinal) => !this.pods.has(ordinal)));
    await this.available();
    for (const ordinal of ordinals.reverse()) {
      if (isDeepStrictEqual(this.pods.get(ordinal)!.template, this.#statefulSet.template)) continue;
      assert.deepEqual(await this.delete([ordinal], "TERM"), [0]);
      await this.create([ordinal]);
      await this.available();
    }
  }

  async create(ordinals: readonly number[]): Promise<void> {
    for (const ordinal of ordinals) {
      const host = await this.#machine.network.add(this.#hostName(ordinal));
      const pod = new Pod(this.#machine, host, `metastore-${ordinal}`, this.#statefulSet.template);
      this.pods.set(ordinal, pod);
      this.history.push(pod);
    }
  }

  /** Deletes pods concurrently, and returns their exit codes. Their volumes remain. */
  delete(ordinals: readonly number[], signal: "TERM" | "KILL"): Promise<number[]> {
    return Promise.all(
      ordinals.map(async (ordinal) => {
        const exitCode = await this.pods.get(ordinal)!.stop(signal);
        this.pods.delete(ordinal);
        await this.#machine.network.remove(this.#hostName(ordinal));
        return exitCode;
      }),
    );
  }

  volumeOf(ordinal: number): string {
    return join(this.#machine.folder, `data-metastore-${ordinal}`);
  }

  deleteVolumes(ordinals: readonly number[]): void {
    for (const ordinal of ordinals) rmSync(this.volumeOf(ordinal), { recursive: true });
  }

  /** Waits until every pod has been ready for `minReadySeconds`. */
  async available(): Promise<void> {
    const minReadyMs = this.#statefulSet.minReadySeconds * 1_000;
    await waitUntil("all pods are available", () =>
      [...this.pods.values()].every(
        ({ readySinceMs = Infinity }) => performance.now() - readySinceMs >= minReadyMs,
      ),
    );
  }

  /** Runs the pod of the backup CronJob once. */
  async runBackup(): Promise<void> {
    const { template } = objectOf(this.#manifests, "CronJob").spec.jobTemplate.spec;
    const job = startContainer(this.#machine, await this.#machine.network.add("backup"), "backup", template);
    const exitCode = await job.exited;
    await this.#machine.network.remove("backup");
    assert.equal(exitCode, 0, job.output);
  }

  #hostName(ordinal: number): string {
    return `metastore-${ordinal}.${this.#statefulSet.serviceName}.${NAMESPACE}.svc.cluster.local`;
  }

  #forward(socket: Socket): void {
    const ready = [...this.pods.values()].filter(({ readySinceMs }) => readySinceMs !== undefined);
    const pod = ready[this.#connections++ % ready.length];
    if (pod === undefined) socket.resetAndDestroy();
    else pipeline(socket, connect(CLIENT_PORT, pod.host.address), socket, () => socket.destroy());
  }
}
