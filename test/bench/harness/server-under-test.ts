/** Describes the servers that a benchmark can measure and builds their command lines. */

import { join } from "node:path";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";

/** MetaStore's storage engines. */
export type Engine = "memory" | "rocksdb";

/** The program, flags and data size of a server to measure. */
export interface ServerUnderTest {
  readonly title: string;
  /** "transport" is one of MetaStore's gRPC transports serving canned responses. */
  readonly kind: "metastore" | "etcd" | "transport";
  /** Path of the program. Defaults to the etcd on the PATH or to this repository's bin/run.js. */
  readonly program?: string;
  readonly flags: readonly string[];
  /** Number of keys to preload and access. Defaults to the benchmark's `--keys`. */
  readonly keys?: number;
}

/** Raises the storage quota, which long put runs would otherwise reach. */
const QUOTA_FLAGS = ["--quota-backend-bytes", String(64 * 1024 ** 3)] as const;

export interface MetaStoreOptions {
  readonly title?: string;
  readonly engine: Engine;
  readonly program?: string;
  readonly keys?: number;
}

export function metaStore(options: MetaStoreOptions): ServerUnderTest {
  const { engine, program, keys } = options;
  return {
    title: options.title ?? (engine === "memory" ? "MetaStore" : `MetaStore on ${engine}`),
    kind: "metastore",
    ...(program === undefined ? {} : { program }),
    ...(keys === undefined ? {} : { keys }),
    flags: [...QUOTA_FLAGS, ...["--storage", engine]],
  };
}

export function etcd(program: string): ServerUnderTest {
  return { title: "etcd", kind: "etcd", program, flags: [...QUOTA_FLAGS, "--log-level", "error"] };
}

/** A gRPC transport that serves canned responses, with no store behind it. */
export const bareGrpcJs: ServerUnderTest = { title: "bare grpc-js", kind: "transport", flags: ["grpc-js"] };
export const bareBuiltIn: ServerUnderTest = {
  title: "bare built-in gRPC server",
  kind: "transport",
  flags: ["wire"],
};

/**
 * Resolves `--against` to the reference etcd: the one on the PATH ("etcd"), none ("none"), or the given
 * program.
 */
export function findEtcd(against: string): string | undefined {
  if (against === "none") return undefined;
  return against === "etcd" ? findProgram("etcd") : against;
}

/** The directory, ports and Node flags of one server process. */
export interface LaunchOptions {
  readonly folder: string;
  readonly clientPort: number;
  readonly peerPort: number;
  /** Additional client port that uses TLS. */
  readonly tlsPort: number | undefined;
  readonly nodeFlags: readonly string[];
}

const tlsFile = (name: string): string => join(repositoryRoot, "test/support/fixtures/tls", name);
export const certificateFile = tlsFile("localhost.cert.pem");

/** Returns the command line of a single-member server. */
export function commandLine(serverUnderTest: ServerUnderTest, launch: LaunchOptions): string[] {
  if (serverUnderTest.kind === "transport") {
    const script = join(repositoryRoot, "test/bench/micro/bare-server.ts");
    const port = String(launch.clientPort);
    const loader = ["--import", import.meta.resolve("tsx")];
    return [process.execPath, ...launch.nodeFlags, ...loader, script, port, ...serverUnderTest.flags];
  }
  const url = `http://127.0.0.1:${launch.clientPort}`;
  const urls = launch.tlsPort === undefined ? url : `${url},https://127.0.0.1:${launch.tlsPort}`;
  const peerUrl = `http://127.0.0.1:${launch.peerPort}`;
  const flags = [
    ...["--data-dir", join(launch.folder, "data")],
    ...["--listen-client-urls", urls, "--advertise-client-urls", urls],
    ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
    ...["--initial-cluster", `default=${peerUrl}`],
    ...(launch.tlsPort === undefined
      ? []
      : ["--cert-file", certificateFile, "--key-file", tlsFile("localhost.key.pem")]),
    ...serverUnderTest.flags,
  ];
  if (serverUnderTest.kind === "etcd") return [serverUnderTest.program ?? "etcd", ...flags];
  const program = serverUnderTest.program ?? join(repositoryRoot, "bin", "run.js");
  return [process.execPath, ...launch.nodeFlags, program, "serve", ...flags];
}
