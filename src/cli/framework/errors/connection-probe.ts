/**
 * Network probes that find out what is listening at an address. connection-diagnosis.ts turns the results
 * into messages.
 */

import { get } from "node:http";
import { get as getSecurely } from "node:https";
import { connect as connectTcp, isIP } from "node:net";
import { connect as connectTls, type PeerCertificate } from "node:tls";
import type { TlsOptions } from "../../../client/index.ts";
import { socketLookup } from "../../../lib/host-lookup.ts";
import { trustAnchorOptions } from "../../../lib/trust-anchors.ts";

export type Address = { readonly host: string; readonly port: number } | { readonly path: string };

/**
 * How a server responds to a plaintext HTTP/2 preface. "other" means TLS, an unknown protocol, or no response
 * on an established connection.
 */
export type ProbedProtocol = "http2" | "http1" | "other" | "unreachable";

/** The result of a TLS handshake with a server. */
export interface Handshake {
  readonly certificate: PeerCertificate;
  /** The OpenSSL or Node error code if the server's certificate failed verification. */
  readonly verifyError: string | undefined;
  /**
   * The likely reason why the server refused a test connection over TLS, or undefined if it did not refuse.
   * - "http2": The server does not accept HTTP/2.
   * - "client": The server does not accept the client certificate. This is assumed for all other TLS alerts,
   *   and if the server closes the connection at once.
   */
  readonly rejects: "client" | "http2" | undefined;
}

const probeTimeoutMs = 1_000;
/**
 * How long to wait after a TLS handshake for the server to reject the client certificate. In TLS 1.3, that
 * rejection arrives after the client has completed the handshake.
 */
const rejectionTimeoutMs = 300;
const membersBytesMax = 65_536;
/**
 * The HTTP/2 connection preface and an empty SETTINGS frame. An HTTP/2 server responds with its own SETTINGS
 * frame.
 */
const http2Preface = Buffer.concat([
  Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
]);
const settingsFrame = 4;

/** Sends the HTTP/2 preface without TLS and classifies the response. */
export function probeProtocol(address: Address): Promise<ProbedProtocol> {
  return new Promise((resolve) => {
    let isConnected = false;
    const socket = connectTcp({ ...address, lookup: socketLookup }, () => {
      isConnected = true;
      socket.write(http2Preface);
    });
    const end = (protocol: ProbedProtocol): void => {
      socket.destroy();
      resolve(protocol);
    };
    const endSilent = (): void => end(isConnected ? "other" : "unreachable");
    socket.setTimeout(probeTimeoutMs, endSilent);
    socket.on("error", endSilent);
    socket.on("close", endSilent);
    socket.once("data", (bytes) => {
      if (bytes.toString("latin1", 0, 5) === "HTTP/") end("http1");
      else end(bytes[3] === settingsFrame && bytes[0] === 0 ? "http2" : "other");
    });
  });
}

/**
 * Attempts a TLS handshake. Returns undefined if the handshake times out or fails without a TLS alert, for
 * example because the server does not speak TLS.
 * @param protocol - The application protocol to offer. Peer ports accept only HTTP/1.1.
 */
export function probeTls(
  address: Address,
  tls: TlsOptions | undefined,
  protocol: "h2" | "http/1.1" = "h2",
): Promise<Handshake | undefined> {
  const { ca, cert, key, insecureSkipVerify } = tls ?? {};
  const servername = "host" in address && isIP(address.host) === 0 ? address.host : undefined;
  return new Promise((resolve) => {
    let handshake: Handshake | undefined;
    const socket = connectTls({
      lookup: socketLookup,
      ...address,
      ...trustAnchorOptions(ca),
      cert,
      key,
      ALPNProtocols: [protocol],
      rejectUnauthorized: false,
      ...(servername === undefined ? {} : { servername }),
    });
    const end = (): void => {
      socket.destroy();
      resolve(handshake);
    };
    socket.setTimeout(probeTimeoutMs, end);
    socket.on("close", end);
    socket.on("error", ({ code }: NodeJS.ErrnoException) => {
      if (code?.includes("ALERT") === true) {
        const rejects = code.includes("APPLICATION_PROTOCOL") ? "http2" : "client";
        handshake = { certificate: socket.getPeerCertificate(), verifyError: undefined, rejects };
      }
      end();
    });
    socket.once("secureConnect", () => {
      // `authorizationError` holds the error code as a string, although Node's types declare an Error.
      const isTrusted = socket.authorized || insecureSkipVerify === true;
      const verifyError = isTrusted ? undefined : String(socket.authorizationError);
      handshake = { certificate: socket.getPeerCertificate(), verifyError, rejects: undefined };
      if (verifyError !== undefined) {
        end();
        return;
      }
      socket.setTimeout(rejectionTimeoutMs, end);
      // Node servers, including MetaStore, reject a client certificate by closing the connection without a
      // TLS alert.
      socket.once("end", () => {
        handshake = { certificate: socket.getPeerCertificate(), verifyError, rejects: "client" };
      });
    });
  });
}

/**
 * Fetches /members from a peer port and returns at most one client URL per member. Returns undefined if the
 * request fails or the address is not a peer port.
 * @param tls - TLS options, or undefined to connect without TLS.
 */
export function fetchClientUrls(address: Address, tls?: TlsOptions): Promise<readonly string[] | undefined> {
  return new Promise((resolve) => {
    const { ca, cert, key, insecureSkipVerify } = tls ?? {};
    const options = {
      ...("path" in address ? { socketPath: address.path } : address),
      ...trustAnchorOptions(ca),
      cert,
      key,
      rejectUnauthorized: insecureSkipVerify !== true,
      path: "/members",
      timeout: probeTimeoutMs,
      agent: false,
    };
    const sendRequest: typeof getSecurely = tls === undefined ? get : getSecurely;
    const request = sendRequest(options, (response) => {
      let text = "";
      const isPeer = response.statusCode === 200 && response.headers["x-etcd-cluster-id"] !== undefined;
      response.setEncoding("utf8").on("data", (chunk: string) => {
        text += chunk;
        if (text.length > membersBytesMax) response.destroy();
      });
      response.on("close", () => resolve(isPeer ? clientUrlsIn(text) : undefined));
    });
    request.on("timeout", () => request.destroy());
    request.on("error", () => resolve(undefined));
  });
}

function clientUrlsIn(text: string): readonly string[] {
  try {
    const members = JSON.parse(text) as readonly { readonly clientURLs?: readonly string[] }[];
    const urls = members.flatMap(({ clientURLs }) => clientURLs?.slice(0, 1) ?? []);
    // Keep only plain URLs, because they end up in a command that the user may paste into a shell.
    return urls.filter((url) => /^https?:\/\/[\w.:[\]-]+$/.test(url));
  } catch {
    return [];
  }
}
