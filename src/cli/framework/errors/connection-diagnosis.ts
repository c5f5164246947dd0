/**
 * Diagnoses failed connections. The client library only reports that a server is unavailable, so this module
 * probes the server (see connection-probe.ts) to detect a TLS mismatch, a certificate problem or the wrong
 * port.
 */

import { X509Certificate } from "node:crypto";
import type { ConnectOptions, Endpoint, MetaStoreError, TlsOptions } from "../../../client/index.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { explainRejection, incompatibilitiesOf } from "../../../tls/index.ts";
import {
  type Address,
  fetchClientUrls,
  type Handshake,
  probeProtocol,
  probeTls,
} from "./connection-probe.ts";
import { callReport } from "./error-report.ts";
import { type Diagnosis, ExplainedError } from "./explained-error.ts";

/**
 * Returns the error with a diagnosis attached if probing the server finds the cause. Otherwise returns the
 * error unchanged.
 */
export async function withDiagnosis(error: Error, context: CallContext): Promise<Error> {
  if (!("etcdCode" in error)) return error;
  const failure = error as MetaStoreError;
  const diagnosis = await diagnoseConnection(failure, context);
  return diagnosis === undefined ? error : new ExplainedError(failure, diagnosis);
}

/** Returns a one-line cause of a failed call, for output that already shows the endpoint. */
export async function causeText(error: MetaStoreError, context: CallContext): Promise<string> {
  const { why } = (await diagnoseConnection(error, context)) ?? callReport(error);
  return why ?? callReport(error).message;
}

/**
 * What is needed to diagnose a failed client call: its connection options and the function that parses
 * endpoints.
 */
export interface CallContext {
  readonly options: ConnectOptions & { readonly tls?: TlsOptions };
  readonly library: Pick<typeof import("../../../client/index.ts"), "parseEndpoints">;
}

/**
 * Probes a server that a call could not reach: whether it uses TLS, whether its certificate is valid, and
 * whether the port is a client port. Returns undefined if nothing is listening or no problem is found. Also
 * returns undefined, without probing, if the error is not a connection failure or the request may have been
 * applied.
 */
export async function diagnoseConnection(
  error: MetaStoreError,
  { options, library }: CallContext,
): Promise<Diagnosis | undefined> {
  if (error.code !== "UNAVAILABLE" || error.etcdCode !== undefined) return undefined;
  // Do not let a diagnosis replace the more important warning that the request may have been applied.
  if (error.outcome === "unknown") return undefined;
  // The command's time is used up, and a probe would only wait for the same silent address or name server.
  if (error.reason === "connectTimeout" || error.reason === "lookupFailed") return undefined;
  const endpoint = endpointOf(error.endpoint, options, library);
  const { name } = endpoint;
  const address = addressOf(endpoint);
  const isSecure = endpoint.secure ?? options.tls !== undefined;
  const protocol = await probeProtocol(address);
  if (protocol === "unreachable") return undefined;
  if (protocol !== "other") {
    if (isSecure) {
      // A port can serve both schemes while TLS is rolled out.
      const handshake = await probeTls(address, options.tls);
      return handshake === undefined ? plainServer(endpoint) : diagnoseHandshake(handshake, options.tls);
    }
    return protocol === "http2" ? undefined : wrongPort(await fetchClientUrls(address), "plain HTTP");
  }
  const handshake = await probeTls(address, options.tls);
  if (handshake === undefined) return undefined;
  if (handshake.rejects === "http2")
    return wrongPort(await fetchClientUrls(address, options.tls ?? {}), "HTTPS");
  return isSecure ? diagnoseHandshake(handshake, options.tls) : tlsServer(name);
}

/**
 * Looks up the endpoint called `name` among those that the user specified. If it is not among them, for
 * example because it was learned from the cluster, `name` itself is parsed as an endpoint.
 */
function endpointOf(
  name: string,
  { endpoints }: ConnectOptions,
  { parseEndpoints }: CallContext["library"],
): Endpoint {
  const named = parseEndpoints(endpoints ?? name).find((endpoint) => endpoint.name === name);
  return named ?? parseEndpoints(name)[0]!;
}

/** Returns the host and port, or the socket path, of an endpoint. */
export function addressOf({ name, target }: Endpoint): Address {
  if (target.startsWith("unix:")) return { path: target.slice("unix:".length) };
  const colon = name.lastIndexOf(":");
  return { host: name.slice(0, colon).replace(/^\[|\]$/g, ""), port: Number(name.slice(colon + 1)) };
}

function tlsServer(name: string): Diagnosis {
  return {
    why: "the server uses TLS, but the client connected without it",
    hint: `pass the server's CA certificate with --cacert FILE, or use https://${name} if this host already trusts that CA`,
  };
}

function plainServer({ name, secure }: Endpoint): Diagnosis {
  return {
    why: "the server does not use TLS, but the client connected with it",
    hint:
      secure === true
        ? `use http://${name}`
        : `use http://${name}, or omit --cacert, --cert and --insecure-skip-tls-verify (and variables such as METASTORE_CACERT)`,
  };
}

const clientPortHint = "use an address from the server's --listen-client-urls (default port 2379)";

function wrongPort(clientUrls: readonly string[] | undefined, protocol: "plain HTTP" | "HTTPS"): Diagnosis {
  if (clientUrls === undefined) {
    return { why: `this port serves ${protocol}, not the etcd API`, hint: clientPortHint };
  }
  return {
    why: "this is the server's peer port, not its client port",
    hint: clientUrls.length === 0 ? clientPortHint : `--endpoints ${clientUrls.join(",")}`,
  };
}

/** Explains why a TLS connection cannot be used, or returns undefined if the handshake shows no problem. */
export function diagnoseHandshake(
  { certificate, verifyError, rejects }: Handshake,
  tls: TlsOptions | undefined,
): Diagnosis | undefined {
  if (rejects === "client") {
    const own = tls?.cert === undefined ? undefined : new X509Certificate(tls.cert);
    const [problem] = own === undefined ? [] : incompatibilitiesOf(own, [], ["client"]);
    if (problem !== undefined) return { why: "the server rejected the client certificate", hint: problem };
    return {
      why: `the server requires a client certificate, ${tls?.cert === undefined ? "but none was given" : "and rejected the one given"}`,
      hint: "pass --cert FILE --key FILE with a certificate signed by the CA in the server's --trusted-ca-file that is neither expired nor revoked",
    };
  }
  switch (verifyError) {
    case undefined:
      return undefined;
    case "CERT_HAS_EXPIRED":
      return {
        why: `the server's certificate has expired: it was valid until ${certificate.valid_to}`,
        hint: `issue a new server certificate with "${commandText("cert init")}"; the server reloads it without a restart`,
      };
    case "CERT_NOT_YET_VALID":
      return {
        why: `the server's certificate is not valid before ${certificate.valid_from}`,
        hint: "check the clock of this host, or issue a new server certificate",
      };
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return {
        why: `the server's certificate is for another name: ${certificate.subjectaltname ?? "none"}`,
        hint: "use a name from the certificate in --endpoints, or issue a server certificate for this name",
      };
    default:
      return (
        incompatibility(certificate, tls) ?? {
          why: untrusted.get(verifyError) ?? `the server's certificate is not trusted: ${verifyError}`,
          hint:
            tls?.ca === undefined
              ? "pass the CA that signed the certificate with --cacert FILE"
              : "pass the CA that signed the certificate with --cacert; the given file may contain a different CA",
        }
      );
  }
}

/** Explains the rejection of a server certificate that the user's CA has signed and that etcdctl would accept. */
function incompatibility(
  certificate: Handshake["certificate"],
  tls: TlsOptions | undefined,
): Diagnosis | undefined {
  const explanation = explainRejection(
    certificate,
    tls?.ca === undefined ? undefined : Buffer.from(tls.ca),
    "server",
  );
  if (explanation === undefined) return undefined;
  return {
    why: `the server presents an unusable ${explanation}`,
    hint: `check the new certificate with "${commandText("cert status", "CERT_FILE", "CA_FILE")}"`,
  };
}

const unknownCaText = "the server's certificate is not trusted: it is signed by an unknown CA";
const untrusted = new Map([
  ["DEPTH_ZERO_SELF_SIGNED_CERT", "the server's certificate is not trusted: it is self-signed"],
  ["SELF_SIGNED_CERT_IN_CHAIN", unknownCaText],
  ["UNABLE_TO_VERIFY_LEAF_SIGNATURE", unknownCaText],
  ["UNABLE_TO_GET_ISSUER_CERT", unknownCaText],
  ["UNABLE_TO_GET_ISSUER_CERT_LOCALLY", unknownCaText],
]);
