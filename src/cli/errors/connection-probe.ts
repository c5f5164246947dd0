import { get } from "node:http";
import { get as getSecurely } from "node:https";
import { connect as connectTcp, isIP } from "node:net";
import { connect as connectTls, type PeerCertificate } from "node:tls";
import type { TlsOptions } from "../../client/index.ts";
import { trustAnchorOptions } from "../../lib/trust-anchors.ts";

export type Address = { readonly host: string; readonly port: number } | { readonly path: string };

/** How a server that was spoken to without TLS answers; "other" is TLS, or nothing that we know. */
export type Greeting = "http2" | "http1" | "other" | "unreachable";

/** What a TLS server showed, and what speaks against it. */
export interface Handshake {
  readonly certificate: PeerCertificate;
  /** OpenSSL's or Node's name for what is wrong with the certificate. */
  readonly objection: string | undefined;
  /** What the server refuses: a client without a certificate that it takes, or HTTP/2, which the etcd API needs. */
  readonly refuses: "client" | "http2" | undefined;
}

const patienceMs = 1_000;
/** In TLS 1.3 a server refuses the client's certificate when the client takes the handshake for done. */
const refusalPatienceMs = 300;
const membersBytesMax = 65_536;
/** The beginning of HTTP/2, with empty settings: a server that speaks it answers with its own. */
const http2Greeting = Buffer.concat([
  Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
]);
const settingsFrame = 4;

export function greet(address: Address): Promise<Greeting> {
  return new Promise((resolve) => {
    let isConnected = false;
    const socket = connectTcp(address, () => {
      isConnected = true;
      socket.write(http2Greeting);
    });
    const end = (greeting: Greeting): void => {
      socket.destroy();
      resolve(greeting);
    };
    const endSilent = (): void => end(isConnected ? "other" : "unreachable");
    socket.setTimeout(patienceMs, endSilent);
    socket.on("error", endSilent);
    socket.on("close", endSilent);
    socket.once("data", (bytes) => {
      if (bytes.toString("latin1", 0, 5) === "HTTP/") end("http1");
      else end(bytes[3] === settingsFrame && bytes[0] === 0 ? "http2" : "other");
    });
  });
}

/** Undefined when there is no TLS to be had. */
export function shakeHands(address: Address, tls: TlsOptions | undefined): Promise<Handshake | undefined> {
  const { ca, cert, key, insecureSkipVerify } = tls ?? {};
  const servername = "host" in address && isIP(address.host) === 0 ? address.host : undefined;
  return new Promise((resolve) => {
    let handshake: Handshake | undefined;
    const socket = connectTls({
      ...address,
      ...trustAnchorOptions(ca),
      ...{ cert, key, ALPNProtocols: ["h2"], rejectUnauthorized: false },
      ...(servername === undefined ? {} : { servername }),
    });
    const end = (): void => {
      socket.destroy();
      resolve(handshake);
    };
    socket.setTimeout(patienceMs, end);
    socket.on("close", end);
    socket.on("error", ({ code }: NodeJS.ErrnoException) => {
      if (code?.includes("ALERT") === true) {
        const refuses = code.includes("APPLICATION_PROTOCOL") ? "http2" : "client";
        handshake = { certificate: socket.getPeerCertificate(), objection: undefined, refuses };
      }
      end();
    });
    socket.once("secureConnect", () => {
      // Node has the error's name here, and not the error that its types promise.
      const isTrusted = socket.authorized || insecureSkipVerify === true;
      const objection = isTrusted ? undefined : String(socket.authorizationError);
      handshake = { certificate: socket.getPeerCertificate(), objection, refuses: undefined };
      if (objection !== undefined) {
        end();
        return;
      }
      socket.setTimeout(refusalPatienceMs, end);
      // Node's servers, ours too, refuse a client without a word: they end the connection that they have just made.
      socket.once("end", () => {
        handshake = { certificate: socket.getPeerCertificate(), objection, refuses: "client" };
      });
    });
  });
}

/**
 * Where clients are served, as a port for other members tells it; undefined where that is no such port, or one that does not
 * speak with this client.
 *
 * @param tls how to speak with a port that has TLS; undefined for one without
 */
export function clientUrlsBehind(address: Address, tls?: TlsOptions): Promise<readonly string[] | undefined> {
  return new Promise((resolve) => {
    const { ca, cert, key, insecureSkipVerify } = tls ?? {};
    const options = {
      ...("path" in address ? { socketPath: address.path } : address),
      ...trustAnchorOptions(ca),
      ...{ cert, key, rejectUnauthorized: insecureSkipVerify !== true },
      ...{ path: "/members", timeout: patienceMs, agent: false },
    };
    const ask: typeof getSecurely = tls === undefined ? get : getSecurely;
    const request = ask(options, (response) => {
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
    // They will stand in a command that somebody copies.
    return urls.filter((url) => /^https?:\/\/[\w.:[\]-]+$/.test(url));
  } catch {
    return [];
  }
}
