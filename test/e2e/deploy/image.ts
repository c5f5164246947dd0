/** Builds the image of deploy/docker/Dockerfile with buildah. No container engine and no image registry are needed. */
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hashSources } from "../../../scripts/build-stamp.cjs";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { missingPrograms, run } from "./tools.ts";

/** An image that is unpacked in the folder `root`. */
export interface Image {
  readonly root: string;
  readonly config: {
    readonly User: string;
    readonly Env: readonly string[];
    readonly Labels: Readonly<Record<string, string>>;
    readonly WorkingDir: string;
    readonly Entrypoint: readonly string[];
    readonly Cmd: readonly string[] | null;
    readonly Healthcheck: { readonly Test: readonly string[] };
  };
}

/** Holds the base and the latest image between runs. */
const cache = join(tmpdir(), "metastore-deploy");
const givenBase = process.env["METASTORE_BASE_IMAGE"];
const readDockerFile = (name: string): string =>
  readFileSync(join(repositoryRoot, "deploy/docker", name), "utf8");

async function buildah(...args: string[]): Promise<string> {
  const storage = ["--storage-driver=vfs", `--root=${cache}/storage`, `--runroot=${cache}/run`];
  return (await run("buildah", ...storage, ...args)).trim();
}

/** Returns the reason why containers cannot run on this machine, or false if they can. */
export function missingContainerSupport(): string | false {
  if (process.platform !== "linux" || process.getuid?.() !== 0) return "requires root on Linux";
  return missingPrograms("buildah", "runc", "ip", ...(givenBase ? [] : ["debootstrap"]));
}

/** Creates a substitute for the official Node image: a minimal Debian with the same major version of Node. */
async function createBaseImage(): Promise<string> {
  const major = /^ARG BASE_IMAGE=.*node:(\d+)/m.exec(readDockerFile("Dockerfile"))![1];
  const root = join(cache, `base-node-${major}`);
  if (!existsSync(root)) {
    const staging = `${root}.tmp`;
    rmSync(staging, { recursive: true, force: true });
    await run("debootstrap", "--variant=minbase", "--include=libatomic1", "bookworm", staging);
    const nodePackage = `node-linux-${process.arch}@${major}`;
    const archive = (await run("npm", "pack", "--silent", `--pack-destination=${cache}`, nodePackage)).trim();
    await run(
      "tar",
      "-xf",
      join(cache, archive),
      `-C${staging}/usr/local`,
      "--strip-components=1",
      "package/bin",
    );
    const npm = join(realpathSync(findProgram("npm")!), "../..");
    cpSync(npm, `${staging}/usr/local/lib/node_modules/npm`, { recursive: true });
    await run("ln", "-s", "../lib/node_modules/npm/bin/npm-cli.js", `${staging}/usr/local/bin/npm`);
    renameSync(staging, root);
  }
  const container = await buildah("from", "scratch");
  await buildah("add", container, root, "/");
  // The build must reach the same npm registry as this machine.
  const npmSetting = async (name: string) => (await run("npm", "config", "get", name)).trim();
  const env = ["PATH=/usr/local/bin:/usr/bin:/bin", `npm_config_registry=${await npmSetting("registry")}`];
  const caFile = [await npmSetting("cafile"), process.env["NODE_EXTRA_CA_CERTS"] ?? ""].find(existsSync);
  if (caFile !== undefined) {
    await buildah("copy", container, realpathSync(caFile), "/etc/npm-ca.pem");
    env.push("npm_config_cafile=/etc/npm-ca.pem");
  }
  await buildah("config", ...env.map((each) => `--env=${each}`), "--cmd=node", container);
  await buildah("commit", "--rm", container, "localhost/base");
  return "localhost/base";
}

/** Builds the image, unless an earlier run has built it from the same sources. */
export async function buildImage(): Promise<Image> {
  const inputs = ["Dockerfile", "install.sh", "entrypoint.sh", "healthcheck.sh", "etcdctl.sh"].map(
    readDockerFile,
  );
  const hash = createHash("sha256").update([hashSources(repositoryRoot), givenBase, ...inputs].join());
  const record = join(cache, `${hash.digest("hex")}.json`);
  if (existsSync(record)) {
    const image: Image = JSON.parse(readFileSync(record, "utf8"));
    if (existsSync(image.root)) return image;
  }
  mkdirSync(cache, { recursive: true });
  await buildah("rm", "--all");
  await buildah("rmi", "--all", "--force");
  const base = givenBase || (await createBaseImage());
  // The OCI format has no field for the health check.
  const options = ["--format=docker", "--isolation=chroot", `--build-arg=BASE_IMAGE=${base}`];
  await buildah("build", ...options, "--file=deploy/docker/Dockerfile", "--tag=localhost/metastore", ".");
  const root = await buildah("mount", await buildah("from", "localhost/metastore"));
  const { config } = JSON.parse(await buildah("inspect", "--type=image", "localhost/metastore")).Docker;
  writeFileSync(record, JSON.stringify({ root, config }));
  return { root, config };
}
