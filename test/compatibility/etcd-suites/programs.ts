/** Builds etcd and its test suites with Go, and prepares the directory layout that the suites expect. */

import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";

const suiteNames = ["common", "e2e"] as const;

/** A compiled package of etcd's black-box tests. */
export interface Suite {
  readonly name: (typeof suiteNames)[number];
  /** Path of the test binary. */
  readonly program: string;
}

/** The binaries and folders for one run of the suites. */
export interface Programs {
  readonly suites: readonly Suite[];
  /**
   * Folder of symbolic links. `etcd` points to the server under test, and `etcdctl` and `etcdutl` to etcd's
   * own tools.
   */
  readonly binFolder: string;
  /**
   * Working directory of the tests. They expect certificates in ../fixtures and a sample config file two
   * levels up.
   */
  readonly workFolder: string;
  readonly certFolder: string;
  /** Deletes the temporary folders of this run. */
  remove(): void;
}

const module = join(repositoryRoot, "test/compatibility/etcd-suites");
const configSample = "etcd.conf.yml.sample";
const tools = ["etcdctl", "etcdutl"] as const;

/**
 * Compiles the suites unless they are cached, and creates the folders for one run. The first build takes
 * minutes. Throws if Go fails.
 */
export function openPrograms(server = join(repositoryRoot, "bin", "run.js")): Programs {
  const cache = compile();
  const folder = mkdtempSync(join(tmpdir(), "metastore-etcd-suites-run-"));
  const [binFolder, workFolder] = [join(folder, "bin"), join(folder, "tests", "work")];
  const certFolder = join(folder, "tests", "fixtures");
  for (const each of [binFolder, workFolder]) mkdirSync(each, { recursive: true });
  symlinkSync(server, join(binFolder, "etcd"));
  for (const name of tools) symlinkSync(join(cache, name), join(binFolder, name));
  const source = go("list", "-m", "-f", "{{.Dir}}", "go.etcd.io/etcd/tests/v3");
  symlinkSync(join(source, "fixtures"), certFolder);
  symlinkSync(join(module, configSample), join(folder, configSample));
  return {
    suites: suiteNames.map((name) => ({ name, program: join(cache, `${name}.test`) })),
    binFolder,
    workFolder,
    certFolder,
    remove: () => rmSync(folder, { recursive: true, force: true }),
  };
}

/**
 * Builds etcd, etcdctl and etcdutl at the version in go.mod unless they are cached, and returns their folder.
 * Throws if Go fails.
 */
export function buildEtcd(): string {
  const folder = buildFolder();
  for (const [name, source] of [["etcd", "server"], ...tools.map((tool) => [tool, tool] as const)] as const) {
    const path = join(folder, name);
    if (!existsSync(path)) go("build", "-o", path, `go.etcd.io/etcd/${source}/v3`);
  }
  return folder;
}

/** The older releases of etcd. The Go module in the folder `etcd-VERSION` pins each of them as its only tool. */
export const olderVersions = ["3.4", "3.5.7", "3.5.12", "3.6"] as const;

/**
 * Builds an older etcd unless it is cached, and returns its folder. The folder also has etcdctl and etcdutl of the
 * version that `buildEtcd` builds, so that only the server differs. Throws if Go fails.
 */
export function buildOlderEtcd(version: (typeof olderVersions)[number]): string {
  const olderModule = join(module, `etcd-${version}`);
  const folder = buildFolder(olderModule);
  if (!existsSync(join(folder, "etcd"))) goIn(olderModule, "build", "-o", join(folder, "etcd"), "tool");
  for (const tool of tools) {
    rmSync(join(folder, tool), { force: true });
    symlinkSync(join(buildEtcd(), tool), join(folder, tool));
  }
  return folder;
}

function compile(): string {
  const folder = buildEtcd();
  for (const name of suiteNames) {
    const path = join(folder, `${name}.test`);
    if (!existsSync(path)) go("test", "-c", "-tags=e2e", "-o", path, `go.etcd.io/etcd/tests/v3/${name}`);
  }
  return folder;
}

/**
 * Returns the folder in which the binaries of a Go module are cached. Its name depends on go.sum, so a new
 * version gets a new folder.
 */
export function buildFolder(goModule = module): string {
  const pins = createHash("sha256")
    .update(readFileSync(join(goModule, "go.sum")))
    .digest("hex");
  const folder = join(tmpdir(), `metastore-etcd-suites-${pins.slice(0, 12)}`);
  mkdirSync(folder, { recursive: true });
  return folder;
}

/** Runs Go in the module of this folder and returns its output. Throws if Go fails. */
export function go(...args: string[]): string {
  return goIn(module, ...args);
}

/** Runs Go in the module in the given folder and returns its output. Throws if Go fails. */
export function goIn(goModule: string, ...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(findProgram("go") ?? "go", args, {
    cwd: goModule,
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(`go ${args.join(" ")} failed:\n${stderr}`);
  return stdout.trim();
}
