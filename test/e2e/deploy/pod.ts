/** Does the kubelet's work for one pod: runs its container, probes it, and restarts it if it exits or fails a probe. */
import assert from "node:assert/strict";
import { chmodSync, chownSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { PodTemplate, Probe } from "./chart.ts";
import { Container } from "./container.ts";
import type { Image } from "./image.ts";
import type { Host, Network } from "./network.ts";

const RESTART_DELAY_MS = 1_000;

/** What all pods of a test share. */
export interface Machine {
  readonly image: Image;
  readonly network: Network;
  /** Has one subfolder for each secret, config map and volume claim, with that object's name. */
  readonly folder: string;
  /** Returns the value of a key in a secret. */
  readonly readSecret: (name: string, key: string) => string;
}

function environmentOf(machine: Machine, name: string, { spec }: PodTemplate): Record<string, string> {
  const env: Record<string, string> = {};
  for (const { name: variable, value, valueFrom } of spec.containers[0].env) {
    const secret = valueFrom?.secretKeyRef;
    if (secret) env[variable] = machine.readSecret(secret.name, secret.key);
    else if (valueFrom?.fieldRef?.fieldPath === "metadata.name") env[variable] = name;
    else env[variable] = value!.replace(/\$\((\w+)\)/g, (reference, other) => env[other] ?? reference);
  }
  return env;
}

/** Starts the container of the pod `name`. Creates its writable volumes if they do not exist. */
export function startContainer(machine: Machine, host: Host, name: string, template: PodTemplate): Container {
  const { containers, volumes, securityContext } = template.spec;
  const [{ command, resources, volumeMounts }] = containers;
  const mounts = volumeMounts.map(({ name: volumeName, mountPath, readOnly }) => {
    const volume = volumes.find((each) => each.name === volumeName);
    const object =
      volume?.configMap?.name ?? volume?.secret?.secretName ?? volume?.persistentVolumeClaim?.claimName;
    const source = join(machine.folder, object ?? `${volumeName}-${name}`);
    if (!readOnly) {
      mkdirSync(source, { recursive: true });
      chownSync(source, 0, securityContext.fsGroup);
      chmodSync(source, 0o2775);
    }
    return { source, destination: mountPath, isReadOnly: readOnly };
  });
  const [, amount, unit] =
    /^(\d+)([MG])i$/.exec(resources.limits.memory) ?? assert.fail("unsupported memory limit");
  const memoryBytes = Number(amount) * 2 ** (unit === "M" ? 20 : 30);
  const env = environmentOf(machine, name, template);
  return new Container({
    ...machine,
    host,
    command,
    env,
    mounts,
    memoryBytes,
    uid: securityContext.runAsUser,
  });
}

export class Pod {
  readonly name: string;
  readonly host: Host;
  readonly template: PodTemplate;
  /** The pod's containers. The last is the current one, and the others have exited. */
  readonly containers: Container[] = [];
  /** The time at which the pod became ready, from `performance.now()`. Undefined while it is not ready. */
  readySinceMs: number | undefined;
  readonly #machine: Machine;
  readonly #running: Promise<void>;
  #isStopping = false;

  /** Starts the pod. */
  constructor(machine: Machine, host: Host, name: string, template: PodTemplate) {
    this.#machine = machine;
    this.host = host;
    this.name = name;
    this.template = template;
    this.#running = this.#run();
  }

  get container(): Container {
    return this.containers.at(-1)!;
  }

  /** Removes the pod from the client service and stops it. Returns the exit code of its container. */
  async stop(signal: "TERM" | "KILL"): Promise<number> {
    this.#isStopping = true;
    this.readySinceMs = undefined;
    const exitCode = await this.container.stop(signal);
    await this.#running;
    return exitCode;
  }

  async #run(): Promise<void> {
    while (!this.#isStopping) {
      const container = startContainer(this.#machine, this.host, this.name, this.template);
      this.containers.push(container);
      void this.#supervise(container);
      await container.exited;
      this.readySinceMs = undefined;
      if (!this.#isStopping) await sleep(RESTART_DELAY_MS);
    }
  }

  async #supervise(container: Container): Promise<void> {
    const [{ startupProbe, livenessProbe, readinessProbe }] = this.template.spec.containers;
    for await (const isStarted of this.#verdicts(container, startupProbe)) {
      if (isStarted) break;
      await container.stop("TERM");
    }
    const checkLiveness = async (): Promise<void> => {
      for await (const isAlive of this.#verdicts(container, livenessProbe))
        if (!isAlive) await container.stop("TERM");
    };
    void checkLiveness();
    for await (const isReady of this.#verdicts(container, readinessProbe))
      this.readySinceMs = isReady ? (this.readySinceMs ?? performance.now()) : undefined;
  }

  /** Yields true for each success of the probe, and false for each failure that reaches its threshold. */
  async *#verdicts(container: Container, probe: Probe): AsyncGenerator<boolean> {
    const port = this.template.spec.containers[0].ports.find(({ name }) => name === probe.httpGet.port)!;
    const url = `http://${this.host.address}:${port.containerPort}${probe.httpGet.path}`;
    for (let failures = 0; ; await sleep(probe.periodSeconds * 1_000)) {
      const signal = AbortSignal.timeout(probe.timeoutSeconds * 1_000);
      const isOk = await fetch(url, { signal, headers: { connection: "close" } }).then(
        ({ ok }) => ok,
        () => false,
      );
      if (!container.isRunning || this.#isStopping) return;
      failures = isOk ? 0 : failures + 1;
      if (isOk || failures >= probe.failureThreshold) yield isOk;
    }
  }
}
