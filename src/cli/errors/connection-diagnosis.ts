import type { ConnectOptions, Endpoint, MetaStoreError, TlsOptions } from "../../client/index.ts";
import { type Address, clientUrlsBehind, greet, type Handshake, shakeHands } from "./connection-probe.ts";
import { callReport } from "./error-report.ts";
import { ExplainedError, type Trouble } from "./explained-error.ts";

/** The error as it is to be reported: explained, where a second look at the server explains it. */
export async function explain(error: Error, called: Called): Promise<Error> {
  if (error.name !== "MetaStoreError") return error;
  const failure = error as MetaStoreError;
  const trouble = await findTrouble(failure, called);
  return trouble === undefined ? error : new ExplainedError(failure, trouble);
}

/** In one line what lies behind the failure of a call whose endpoint is known already. */
export async function causeText(error: MetaStoreError, called: Called): Promise<string> {
  const { why } = (await findTrouble(error, called)) ?? callReport(error);
  return why ?? callReport(error).message;
}

/** What the failed call was made with. */
export interface Called {
  readonly options: ConnectOptions;
  readonly library: Pick<typeof import("../../client/index.ts"), "parseEndpoints">;
}

/**
 * Looks at a server that a call could not reach, although something listens there: whether it speaks TLS, what is
 * wrong with its certificate, which of its ports this is. Undefined when nothing of that is found.
 */
export async function findTrouble(
  error: MetaStoreError,
  { options, library }: Called,
): Promise<Trouble | undefined> {
  if (error.code !== "UNAVAILABLE" || error.etcdCode !== undefined) return undefined;
  // That it may have been applied is the more important news.
  if (error.outcome === "unknown") return undefined;
  const endpoint = endpointOf(error.endpoint, options, library);
  const { name } = endpoint;
  const address = addressOf(endpoint);
  const isSecure = endpoint.secure ?? options.tls !== undefined;
  const greeting = await greet(address);
  if (greeting === "unreachable") return undefined;
  if (greeting !== "other") {
    if (isSecure) return plainServer(endpoint);
    return greeting === "http2" ? undefined : wrongPort(await clientUrlsBehind(address), "plain HTTP");
  }
  const handshake = await shakeHands(address, options.tls);
  if (handshake === undefined) return undefined;
  if (handshake.refuses === "http2")
    return wrongPort(await clientUrlsBehind(address, options.tls ?? {}), "HTTPS");
  return isSecure ? handshakeTrouble(handshake, options.tls) : tlsServer(name);
}

/** As it was written; one that the cluster has told is none of the options. */
function endpointOf(
  name: string,
  { endpoints }: ConnectOptions,
  { parseEndpoints }: Called["library"],
): Endpoint {
  const named = parseEndpoints(endpoints ?? name).find((endpoint) => endpoint.name === name);
  return named ?? parseEndpoints(name)[0]!;
}

function addressOf({ name, target }: Endpoint): Address {
  if (target.startsWith("unix:")) return { path: target.slice("unix:".length) };
  const colon = name.lastIndexOf(":");
  return { host: name.slice(0, colon).replace(/^\[|\]$/g, ""), port: Number(name.slice(colon + 1)) };
}

function tlsServer(name: string): Trouble {
  return {
    why: "it speaks TLS, and was called without",
    hint: `name the authority of its certificate with --cacert FILE, or write https://${name} where this computer trusts it`,
  };
}

function plainServer({ name, secure }: Endpoint): Trouble {
  return {
    why: "it speaks no TLS, and was called with it",
    hint:
      secure === true
        ? `write http://${name}`
        : `write http://${name}, or leave out --cacert, --cert and --insecure-skip-tls-verify (METASTORE_CACERT and the like)`,
  };
}

const clientPortHint =
  "name the address that the server has as --listen-client-urls; its port is 2379 unless set";

function wrongPort(clientUrls: readonly string[] | undefined, spoken: "plain HTTP" | "HTTPS"): Trouble {
  if (clientUrls === undefined) {
    return { why: `this port of it speaks ${spoken}, not the etcd API`, hint: clientPortHint };
  }
  return {
    why: "this port of it is for the other members, not for clients",
    hint: clientUrls.length === 0 ? clientPortHint : `--endpoints ${clientUrls.join(",")}`,
  };
}

function handshakeTrouble(
  { certificate, objection, refuses }: Handshake,
  tls: TlsOptions | undefined,
): Trouble | undefined {
  if (refuses === "client") {
    return {
      why: `it wants a certificate of its clients, and ${tls?.cert === undefined ? "got none" : "refuses this one"}`,
      hint: "--cert FILE --key FILE, signed by the authority that the server has as --trusted-ca-file",
    };
  }
  switch (objection) {
    case undefined:
      return undefined;
    case "CERT_HAS_EXPIRED":
      return {
        why: `its certificate has expired: it was valid until ${certificate.valid_to}`,
        hint: "give the server a new certificate, which it takes while it runs; metastore cert init makes one",
      };
    case "CERT_NOT_YET_VALID":
      return {
        why: `its certificate is not valid before ${certificate.valid_from}`,
        hint: "look at the clock of this computer, or give the server another certificate",
      };
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return {
        why: `its certificate is for another name: ${certificate.subjectaltname ?? "none"}`,
        hint: "name the server in --endpoints as its certificate does, or give it a certificate for this name",
      };
    default:
      return {
        why: `its certificate is not trusted: ${untrusted.get(objection) ?? objection}`,
        hint:
          tls?.ca === undefined
            ? "name the authority of the certificate with --cacert FILE"
            : "name the authority of the certificate with --cacert; the file that was given holds another one",
      };
  }
}

const strangeAuthority = "this computer does not know its authority";
const untrusted = new Map([
  ["DEPTH_ZERO_SELF_SIGNED_CERT", "it is signed by itself"],
  ["SELF_SIGNED_CERT_IN_CHAIN", strangeAuthority],
  ["UNABLE_TO_VERIFY_LEAF_SIGNATURE", strangeAuthority],
  ["UNABLE_TO_GET_ISSUER_CERT", strangeAuthority],
  ["UNABLE_TO_GET_ISSUER_CERT_LOCALLY", strangeAuthority],
]);
