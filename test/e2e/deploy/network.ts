/** A virtual network for containers: a bridge, a network namespace per host, and a shared /etc/hosts in place of DNS. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "./tools.ts";

const HOSTS_FILE_BYTES = 4_096;

export interface Host {
  readonly address: string;
  readonly namespace: string;
}

export class Network {
  readonly hostsFile: string;
  /** The addresses come from the ranges that RFC 2544 and RFC 5180 reserve for tests. */
  readonly #subnet = `198.18.${process.pid % 256}`;
  readonly #bridge = `ms${process.pid}`;
  readonly #hosts = new Map<string, Host>();
  readonly #gatewayNames: readonly string[];
  #lastNumber = 1;

  /** `gatewayNames` are the host names under which the containers reach the test process. */
  constructor(folder: string, gatewayNames: readonly string[] = []) {
    this.hostsFile = join(folder, "hosts");
    this.#gatewayNames = gatewayNames;
    writeFileSync(this.hostsFile, "");
  }

  get gateway(): string {
    return `${this.#subnet}.1`;
  }

  async open(): Promise<void> {
    // Without a fixed MAC address, the bridge would change its address whenever a host leaves.
    await run("ip", "link", "add", this.#bridge, "up", "address", "02:00:00:00:00:01", "type", "bridge");
    await run("ip", "address", "add", `${this.gateway}/24`, "dev", this.#bridge);
  }

  /**
   * Adds a host with one address, so that it reaches only the hosts of the same family. As in Kubernetes, a name that is
   * added again gets a new address.
   */
  async add(name: string, family: 4 | 6 = 4): Promise<Host> {
    const number = ++this.#lastNumber;
    const address = family === 4 ? `${this.#subnet}.${number}` : `2001:2::${number}`;
    const namespace = `${this.#bridge}-${number}`;
    const host = { address, namespace };
    await run("ip", "netns", "add", namespace);
    this.#hosts.set(name, host);
    for (const command of [
      `link add ${namespace} up master ${this.#bridge} type veth peer name eth0 netns ${namespace}`,
      `-n ${namespace} address add ${address}${family === 4 ? "/24" : "/64 nodad"} dev eth0`,
      `-n ${namespace} link set eth0 up`,
      `-n ${namespace} link set lo up`,
    ])
      await run("ip", ...command.split(" "));
    this.#writeHostsFile();
    return host;
  }

  async remove(name: string): Promise<void> {
    const { namespace } = this.#hosts.get(name)!;
    this.#hosts.delete(name);
    this.#writeHostsFile();
    await run("ip", "link", "delete", namespace);
    await run("ip", "netns", "delete", namespace);
  }

  async close(): Promise<void> {
    for (const name of [...this.#hosts.keys()]) await this.remove(name);
    await run("ip", "link", "delete", this.#bridge);
  }

  /** Overwrites the file in place and at a constant size, because running containers have it mounted. */
  #writeHostsFile(): void {
    const lines = [
      "127.0.0.1 localhost",
      "::1 localhost",
      ...this.#gatewayNames.map((name) => `${this.gateway} ${name}`),
      ...[...this.#hosts].map(([name, { address }]) => `${address} ${name}`),
    ];
    writeFileSync(this.hostsFile, lines.join("\n").padEnd(HOSTS_FILE_BYTES, "\n"), { flag: "r+" });
  }
}
