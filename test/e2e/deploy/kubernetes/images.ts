/**
 * Packs the image of deploy/docker/Dockerfile for the nodes, in the OCI image layout. After a change to the code, a thin
 * layer with the checkout's build replaces the package in the image, which takes seconds instead of minutes.
 */
import { createHash } from "node:crypto";
import {
  cpSync,
  createReadStream,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { parse } from "yaml";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { CHART } from "../chart.ts";
import type { Image } from "../image.ts";
import { run } from "../tools.ts";
import { stateFolder } from "./cluster.ts";

/** The files of the checkout that `metastore` needs in order to run. */
export const PACKAGE_FILES = ["bin", "dist", "proto", "oclif.manifest.json", "package.json"];
/** The image that holds a pod's namespaces. It stands in for Kubernetes' pause image. */
export const SANDBOX_IMAGE = "localhost/sandbox:latest";
/** The chart's default tag, and a second one to which the scenario upgrades. Both have the same code. */
export const IMAGE_TAGS: readonly string[] = [
  parse(readFileSync(join(repositoryRoot, CHART, "Chart.yaml"), "utf8")).appVersion,
  "next",
];

const layout = join(stateFolder, "layout");
const basePath = join(stateFolder, "base-image.json");
const nodePath = join(stateFolder, "node");

interface Descriptor {
  readonly mediaType: string;
  readonly digest: string;
  readonly size: number;
}

/** Writes a blob of the layout with `write`, and names it after its digest. */
async function addBlob(type: string, write: (path: string) => unknown): Promise<Descriptor> {
  const folder = join(layout, "blobs/sha256");
  const path = join(folder, "new");
  mkdirSync(folder, { recursive: true });
  await write(path);
  const hash = createHash("sha256");
  await pipeline(createReadStream(path), hash);
  const [hex, { size }] = [hash.digest("hex"), statSync(path)];
  renameSync(path, join(folder, hex));
  return { mediaType: `application/vnd.oci.image.${type}`, digest: `sha256:${hex}`, size };
}

const addJson = (type: string, value: object): Promise<Descriptor> =>
  addBlob(`${type}.v1+json`, (path) => writeFileSync(path, JSON.stringify(value)));

const addLayer = (root: string): Promise<Descriptor> =>
  addBlob("layer.v1.tar", (path) => run("tar", "-cf", path, "-C", root, "--numeric-owner", "."));

async function addImage(name: string, config: object, layers: readonly Descriptor[]): Promise<object> {
  const platform = { os: "linux", architecture: process.arch === "x64" ? "amd64" : process.arch };
  const rootfs = { type: "layers", diff_ids: layers.map(({ digest }) => digest) };
  const manifest = await addJson("manifest", {
    schemaVersion: 2,
    mediaType: "application/vnd.oci.image.manifest.v1+json",
    config: await addJson("config", { ...platform, config, rootfs }),
    layers,
  });
  return { ...manifest, annotations: { "io.containerd.image.name": name } };
}

const addSandbox = (layer: Descriptor): Promise<object> =>
  addImage(SANDBOX_IMAGE, { User: "65535:65535", Entrypoint: ["/bin/sleep", "infinity"] }, [layer]);

/** Packs the image of MetaStore under each of its tags, and the `others`. */
async function writeArchive(
  config: object,
  layers: readonly Descriptor[],
  ...others: object[]
): Promise<string> {
  const manifests = [...others];
  for (const tag of IMAGE_TAGS)
    manifests.push(
      await addImage(`docker.io/library/metastore:${tag}`, { ...config, Labels: { tag } }, layers),
    );
  return packLayout(manifests);
}

/** Packs the blobs that were added since the last archive. The nodes already have the earlier ones. */
async function packLayout(manifests: readonly object[]): Promise<string> {
  writeFileSync(join(layout, "index.json"), JSON.stringify({ schemaVersion: 2, manifests }));
  writeFileSync(join(layout, "oci-layout"), JSON.stringify({ imageLayoutVersion: "1.0.0" }));
  const path = join(stateFolder, "images.tar");
  await run("tar", "-cf", path, "-C", layout, "oci-layout", "index.json", "blobs");
  rmSync(layout, { recursive: true });
  return path;
}

/** Packs the image as it was built, and the sandbox image. Returns the path of the archive. */
export async function packImage({ root, config }: Image): Promise<string> {
  const layer = await addLayer(root);
  writeFileSync(basePath, JSON.stringify({ config, layer }));
  cpSync(join(root, "usr/local/bin/node"), nodePath);
  return writeArchive(config, [layer], await addSandbox(layer));
}

/** Packs only a sandbox image, with the files in `root`. Returns the path of the archive. */
export async function packSandbox(root: string): Promise<string> {
  return packLayout([await addSandbox(await addLayer(root))]);
}

/** Packs the checkout's build as a layer on top of the image of `packImage`. Returns the path of the archive. */
export async function packCheckout(): Promise<string> {
  const root = join(stateFolder, "checkout-layer");
  const target = join(root, "usr/local/lib/node_modules/metastore-kv");
  rmSync(root, { recursive: true, force: true });
  for (const name of PACKAGE_FILES)
    cpSync(join(repositoryRoot, name), join(target, name), { recursive: true });
  // The image's version of Node writes its code cache, as in deploy/docker/install.sh.
  rmSync(join(target, "dist/cache"), { recursive: true, force: true });
  for (const args of [["--version"], ["serve", "--version"]])
    await run(nodePath, join(target, "bin/run.js"), ...args);
  // This marker hides the files that the lower layer has in the same folder.
  writeFileSync(join(target, "dist/.wh..wh..opq"), "");
  await run("chmod", "-R", "a+rX", root);
  const { config, layer } = JSON.parse(readFileSync(basePath, "utf8"));
  return writeArchive(config, [layer, await addLayer(root)]);
}
