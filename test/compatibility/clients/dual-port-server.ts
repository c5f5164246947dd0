/** Starts a server with one plaintext and one TLS client port, for the h2spec and gRPC library tests. */

import { join } from "node:path";
import { freePorts, repositoryRoot, ServerProcess } from "../../support/harness/index.ts";

/** Path of the CA certificate that signed the TLS port's certificate. */
export const caFile = join(repositoryRoot, "test/compatibility/clients/stacks/tls/authority.cert.pem");

export interface DualPortServer {
  readonly server: ServerProcess;
  /** Addresses (host:port) of the plaintext port and the TLS port. */
  readonly plain: string;
  readonly tls: string;
}

/**
 * Starts a single member that serves clients on a plaintext port and a TLS port. Its data and output go to
 * `folder`.
 */
export async function startDualPortServer(folder: string): Promise<DualPortServer> {
  const [peer, tls] = (await freePorts(2)) as [number, number];
  const peerUrl = `http://127.0.0.1:${peer}`;
  const pem = (name: string): string => join(repositoryRoot, "test/compatibility/clients/stacks/tls", name);
  const server = await ServerProcess.start({
    kind: "bare",
    folder,
    bareCommand: (plain) => [
      process.execPath,
      join(repositoryRoot, "bin", "run.js"),
      "serve",
      "--data-dir",
      join(folder, "data"),
      "--listen-client-urls",
      `http://127.0.0.1:${plain},https://127.0.0.1:${tls}`,
      "--advertise-client-urls",
      `http://127.0.0.1:${plain}`,
      "--cert-file",
      pem("server.cert.pem"),
      "--key-file",
      pem("server.key.pem"),
      "--listen-peer-urls",
      peerUrl,
      "--initial-advertise-peer-urls",
      peerUrl,
      "--initial-cluster",
      `default=${peerUrl}`,
    ],
  });
  return { server, plain: server.endpoint, tls: `127.0.0.1:${tls}` };
}
