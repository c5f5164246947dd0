import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";

const suiteNames = ["common", "e2e"] as const;

/** A package of etcd's black-box tests, compiled. */
export interface Suite {
  readonly name: (typeof suiteNames)[number];
  /** The program that runs its tests. */
  readonly program: string;
}

/** All that the tests need. */
export interface Programs {
  readonly suites: readonly Suite[];
  /** Holds links: etcd to the server under test, etcdctl and etcdutl to etcd's own. */
  readonly binFolder: string;
  /** Where the tests run: they look for certificates in ../fixtures, and for a configuration two folders up. */
  readonly workFolder: string;
  readonly certFolder: string;
  /** Removes what is of this run. */
  remove(): void;
}

const module = join(repositoryRoot, "test/compatibility/etcd-suites");
const configSample = "etcd.conf.yml.sample";
const tools = ["etcdctl", "etcdutl"] as const;

/** Compiles what is not yet there, which takes minutes the first time. Throws with what Go said. */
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
    ...{ binFolder, workFolder, certFolder },
    remove: () => rmSync(folder, { recursive: true, force: true }),
  };
}

/** The folder of etcd, etcdctl and etcdutl at the version in go.mod. Builds what is not yet there; throws with what Go said. */
export function buildEtcd(): string {
  const folder = buildFolder();
  for (const [name, source] of [["etcd", "server"], ...tools.map((tool) => [tool, tool] as const)] as const) {
    const path = join(folder, name);
    if (!existsSync(path)) go("build", "-o", path, `go.etcd.io/etcd/${source}/v3`);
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

/** The folder of what Go has built, which later runs find again. */
export function buildFolder(): string {
  const pins = createHash("sha256")
    .update(readFileSync(join(module, "go.sum")))
    .digest("hex");
  const folder = join(tmpdir(), `metastore-etcd-suites-${pins.slice(0, 12)}`);
  mkdirSync(folder, { recursive: true });
  return folder;
}

/** Runs Go in the module of this folder and returns its output. Throws if Go fails. */
export function go(...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(findProgram("go") ?? "go", args, {
    cwd: module,
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(`go ${args.join(" ")} failed:\n${stderr}`);
  return stdout.trim();
}
