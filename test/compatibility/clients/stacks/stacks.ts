/** Describes how to build and start the test client for each of the five gRPC libraries ("stacks"). */

import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { findProgram, repositoryRoot } from "../../../support/harness/index.ts";

export interface Step {
  readonly program: string;
  readonly args: readonly string[];
  readonly cwd: string;
  readonly environment?: Record<string, string>;
}

export interface Stack {
  readonly name: string;
  readonly title: string;
  /** Returns a message that names a missing tool, or undefined if the client can be built. */
  missing(): string | undefined;
  /**
   * Returns the commands that build the client in the folder `cache`, which may contain the results of an
   * earlier build.
   */
  build(cache: string): readonly Step[];
  client(cache: string): Step;
}

const here = join(repositoryRoot, "test/compatibility/clients/stacks");
const protos = join(repositoryRoot, "proto");
/** Name of the interpreter, also inside a cached virtual environment, where `python` may be an older version. */
const PYTHON = "python3.15";

export const stacks: readonly Stack[] = [
  {
    name: "go",
    title: "grpc-go",
    missing: () => missingProgram("go"),
    build: (cache) => [
      { program: "go", args: ["build", "-o", join(cache, "client"), "."], cwd: join(here, "go") },
    ],
    client: (cache) => ({ program: join(cache, "client"), args: [], cwd: cache }),
  },
  {
    name: "js",
    title: "@grpc/grpc-js",
    missing: () => undefined,
    build: () => [],
    client: () => ({
      program: process.execPath,
      args: [join(here, "js", "client.ts")],
      cwd: repositoryRoot,
    }),
  },
  {
    name: "python",
    title: "Python grpcio",
    missing: () => missingProgram(PYTHON) ?? missingVenv(),
    build: (cache) => {
      const python = join(cache, "venv", "bin", PYTHON);
      const generate = ["-m", "grpc_tools.protoc", `-I${protos}`, `--python_out=${cache}`];
      return [
        { program: PYTHON, args: ["-m", "venv", join(cache, "venv")], cwd: cache },
        {
          program: python,
          args: [
            "-m",
            "pip",
            "install",
            "--quiet",
            "--require-hashes",
            "-r",
            join(here, "python", "requirements.txt"),
          ],
          cwd: cache,
        },
        {
          program: python,
          args: [...generate, `--grpc_python_out=${cache}`, "rpc.proto", "kv.proto", "auth.proto"],
          cwd: protos,
        },
      ];
    },
    client: (cache) => ({
      program: join(cache, "venv", "bin", PYTHON),
      args: ["-u", join(here, "python", "client.py")],
      cwd: cache,
    }),
  },
  {
    name: "java",
    title: "grpc-java",
    missing: () => missingProgram("java") ?? missingProgram("javac") ?? missingProgram("mvn"),
    build: (cache) => [
      // Maven keeps the jars of earlier versions, which would stay on the class path.
      { program: "rm", args: ["-rf", join(cache, "libraries")], cwd: cache },
      {
        program: "mvn",
        args: ["-q", "-B", "-f", join(here, "java", "pom.xml"), `-Dclient.folder=${cache}`, "package"],
        cwd: cache,
      },
    ],
    client: (cache) => ({
      program: "java",
      args: [
        "-Xmx1g",
        "--enable-native-access=ALL-UNNAMED",
        "-cp",
        `${join(cache, "classes")}:${join(cache, "libraries", "*")}`,
        "Client",
      ],
      cwd: cache,
    }),
  },
  {
    name: "rust",
    title: "Rust tonic",
    missing: () => missingProgram("cargo"),
    build: (cache) => [
      {
        program: "cargo",
        args: ["build", "--release", "--quiet", "--target-dir", cache],
        cwd: join(here, "rust"),
      },
    ],
    client: (cache) => ({ program: join(cache, "release", "client"), args: [], cwd: cache }),
  },
];

function missingProgram(program: string): string | undefined {
  return findProgram(program) === undefined ? `${program} is not on the PATH` : undefined;
}

function missingVenv(): string | undefined {
  const { status } = spawnSync(PYTHON, ["-c", "import venv, ensurepip"]);
  return status === 0 ? undefined : `${PYTHON} cannot import the venv and ensurepip modules`;
}
