/** Describes the servers that a benchmark can measure and builds their command lines. */

import { join } from "node:path";
import { findProgram, freePorts, repositoryRoot } from "../../test/support/harness/index.ts";

/** MetaStore's storage engines. */
export type Engine = "memory" | "rocksdb";

/** How clients connect. With mutual TLS, the server also authenticates them by their certificate. */
export type Security = "plaintext" | "TLS" | "mutual TLS";

/** The default titles of the servers, which identify their results. */
export const serverTitles = { memory: "MetaStore", rocksdb: "MetaStore on RocksDB", etcd: "etcd" } as const;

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
export const QUOTA_FLAGS: readonly string[] = ["--quota-backend-bytes", String(64 * 1024 ** 3)];
/** Spares etcd the cost of logging a warning for each slow request. */
const ETCD_FLAGS = ["--log-level", "error"] as const;

/**
 * Returns the flags that move etcd's HTTP endpoints to their own port. On a shared port, etcd serves gRPC over
 * TLS through Go's HTTP server, which costs two to three times the CPU.
 */
export const etcdHttpFlags = (port: number): string[] => [
  "--listen-client-http-urls",
  `http://127.0.0.1:${port}`,
];

export interface MetaStoreOptions {
  readonly title?: string;
  readonly engine: Engine;
  readonly program?: string;
  readonly keys?: number;
  readonly flags?: readonly string[];
}

export function metaStore(options: MetaStoreOptions): ServerUnderTest {
  const { engine, program, keys, flags = [] } = options;
  return {
    title: options.title ?? serverTitles[engine],
    kind: "metastore",
    ...(program === undefined ? {} : { program }),
    ...(keys === undefined ? {} : { keys }),
    flags: [...QUOTA_FLAGS, "--storage", engine, ...flags],
  };
}

export function etcd(program: string): ServerUnderTest {
  return { title: serverTitles.etcd, kind: "etcd", program, flags: [...QUOTA_FLAGS, ...ETCD_FLAGS] };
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
  /** Additional client port that uses TLS, unless `security` is "plaintext". */
  readonly tlsPort: number;
  /** Port of etcd's HTTP endpoints. MetaStore serves them on `clientPort`. */
  readonly httpPort: number;
  readonly security: Security;
  readonly nodeFlags: readonly string[];
}

/** Chooses the ports that a server needs in addition to its client port. */
export async function launchPorts(): Promise<Pick<LaunchOptions, "peerPort" | "tlsPort" | "httpPort">> {
  const [peerPort, tlsPort, httpPort] = (await freePorts(3)) as [number, number, number];
  return { peerPort, tlsPort, httpPort };
}

const tlsFile = (name: string): string => join(repositoryRoot, "test/support/fixtures/tls", name);
export const certificateFile = tlsFile("localhost.cert.pem");
const keyFile = tlsFile("localhost.key.pem");

const tlsFlags = ["--cert-file", certificateFile, "--key-file", keyFile];

/** Returns the command line of a single-member server. */
export function commandLine(serverUnderTest: ServerUnderTest, launch: LaunchOptions): string[] {
  if (serverUnderTest.kind === "transport") {
    const script = join(repositoryRoot, "bench/micro/bare-server.ts");
    const port = String(launch.clientPort);
    return [process.execPath, ...launch.nodeFlags, script, port, ...serverUnderTest.flags];
  }
  const url = `http://127.0.0.1:${launch.clientPort}`;
  const urls = launch.security === "plaintext" ? url : `${url},https://127.0.0.1:${launch.tlsPort}`;
  const peerUrl = `http://127.0.0.1:${launch.peerPort}`;
  const flags = [
    "--data-dir",
    join(launch.folder, "data"),
    "--listen-client-urls",
    urls,
    "--advertise-client-urls",
    urls,
    "--listen-peer-urls",
    peerUrl,
    "--initial-advertise-peer-urls",
    peerUrl,
    "--initial-cluster",
    `default=${peerUrl}`,
    ...(launch.security === "plaintext" ? [] : tlsFlags),
    ...serverUnderTest.flags,
  ];
  if (serverUnderTest.kind === "etcd")
    return [serverUnderTest.program ?? "etcd", ...flags, ...etcdHttpFlags(launch.httpPort)];
  const program = serverUnderTest.program ?? join(repositoryRoot, "bin", "run.js");
  return [process.execPath, ...launch.nodeFlags, program, "serve", ...flags];
}
