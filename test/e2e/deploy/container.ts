/** Runs an image with runc: with a read-only root file system, without capabilities, and with a memory limit. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import type { Image } from "./image.ts";
import type { Host, Network } from "./network.ts";
import { run } from "./tools.ts";

export interface Mount {
  readonly source: string;
  readonly destination: string;
  readonly isReadOnly?: boolean | undefined;
}

export interface ContainerOptions {
  readonly image: { readonly root: string; readonly config: Pick<Image["config"], "Env" | "WorkingDir"> };
  readonly network: Network;
  readonly host: Host;
  /** The whole command line, including the image's entry point if that is to be used. */
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly uid: number;
  readonly memoryBytes: number;
  readonly mounts: readonly Mount[];
  /** Capabilities for an init system, which also gets write access to the container's own cgroups. */
  readonly initCapabilities?: readonly string[];
}

/** Returns the container's configuration in the format of the OCI runtime specification. */
function runtimeConfig(id: string, options: ContainerOptions): object {
  const { image, network, host, command, env, uid, memoryBytes, mounts, initCapabilities: granted } = options;
  const bind = ({ source, destination, isReadOnly }: Mount) => ({
    source,
    destination,
    type: "bind",
    options: ["bind", isReadOnly ? "ro" : "rw"],
  });
  return {
    ociVersion: "1.0.2",
    root: { path: image.root, readonly: true },
    process: {
      user: { uid, gid: uid },
      args: command,
      env: [...image.config.Env, ...Object.entries(env).map((pair) => pair.join("="))],
      cwd: image.config.WorkingDir,
      capabilities: { bounding: granted, effective: granted, permitted: granted },
      noNewPrivileges: true,
    },
    mounts: [
      { destination: "/proc", type: "proc", source: "proc" },
      { destination: "/dev", type: "tmpfs", source: "tmpfs", options: ["mode=755"] },
      { destination: "/dev/pts", type: "devpts", source: "devpts", options: ["newinstance"] },
      { destination: "/sys", type: "sysfs", source: "sysfs", options: ["ro"] },
      { destination: "/sys/fs/cgroup", type: "cgroup", source: "cgroup", options: [granted ? "rw" : "ro"] },
      bind({ source: network.hostsFile, destination: "/etc/hosts", isReadOnly: true }),
      ...mounts.map(bind),
    ],
    linux: {
      readonlyPaths: ["/proc/sys"],
      // A relative path keeps the container within the limits of the test process.
      cgroupsPath: id,
      resources: { memory: { limit: memoryBytes } },
      namespaces: [
        ...["pid", "ipc", "uts", "mount", "cgroup"].map((type) => ({ type })),
        { type: "network", path: `/run/netns/${host.namespace}` },
      ],
    },
  };
}

export class Container {
  /** Everything that the container has written to stdout and stderr. */
  output = "";
  isRunning = true;
  /** Resolves with the exit code, which is 128 plus the signal's number if a signal ended the process. */
  readonly exited: Promise<number>;
  readonly #id: string;

  /** Starts the container. */
  constructor(options: ContainerOptions) {
    const bundle = mkdtempSync(join(tmpdir(), "metastore-container-"));
    this.#id = basename(bundle);
    writeFileSync(join(bundle, "config.json"), JSON.stringify(runtimeConfig(this.#id, options)));
    const runc = spawn("runc", ["run", "--bundle", bundle, this.#id], { stdio: ["ignore", "pipe", "pipe"] });
    for (const stream of [runc.stdout, runc.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        this.output += text;
      });
    }
    this.exited = once(runc, "close").then(([code]) => {
      this.isRunning = false;
      rmSync(bundle, { recursive: true });
      return code;
    });
  }

  /** Runs a command in the container and returns its stdout. Rejects if the command fails. */
  exec(...command: string[]): Promise<string> {
    return run("runc", "exec", this.#id, ...command);
  }

  /** Sends a signal to the container's first process, and returns the exit code. */
  async stop(signal: "TERM" | "KILL"): Promise<number> {
    // runc rejects the signal if the container has not been created yet or has just exited.
    while (this.isRunning) {
      const isSent = await run("runc", "kill", this.#id, signal).then(
        () => true,
        () => false,
      );
      if (isSent) break;
    }
    return await this.exited;
  }
}
