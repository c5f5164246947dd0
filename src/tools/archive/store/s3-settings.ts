/** Reads the settings for S3 from the variables and profiles that the AWS CLI uses. */

import { readFile } from "node:fs/promises";
import type { Agent, ClientRequest } from "node:http";
import { UsageError } from "../../../lib/errors.ts";
import type { Environment } from "../../../lib/settings.ts";
import { type CredentialSource, credentialSourceOf } from "./s3-credentials.ts";

/** Maximum time without progress while a request connects, sends or receives. */
export const S3_IDLE_TIMEOUT_MS = 30_000;

export interface S3Settings {
  /** The bucket's HTTP URL, without a trailing slash. */
  readonly bucketUrl: string;
  readonly region: string;
  /** The agent for HTTPS, if a proxy or a CA is set. */
  readonly httpsAgent: Agent | undefined;
  /** The headers that ask the server to encrypt a new object. */
  readonly encryptionHeaders: Readonly<Record<string, string>>;
  readonly credentials: CredentialSource;
}

/** Returns the settings for a bucket. Throws UsageError if a setting is invalid, and fails like {@link credentialSourceOf}. */
export async function s3SettingsOf(bucket: string, env: Environment): Promise<S3Settings> {
  const profile = await readProfile(env);
  const region = env["AWS_REGION"] || env["AWS_DEFAULT_REGION"] || profile["region"] || "us-east-1";
  if (!/^[\w-]+$/.test(region))
    throw new UsageError(
      `the region ${JSON.stringify(region)} is invalid`,
      "Set AWS_REGION to a name such as eu-west-1.",
    );
  const endpoint =
    env["AWS_ENDPOINT_URL_S3"] ||
    env["AWS_ENDPOINT_URL"] ||
    profile["s3.endpoint_url"] ||
    profile["endpoint_url"];
  const url = parseEndpoint(
    endpoint || `https://s3.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`,
  );
  const style = env["AWS_S3_ADDRESSING_STYLE"] || profile["s3.addressing_style"] || "auto";
  if (!/^(auto|virtual|path)$/.test(style))
    throw new UsageError(
      `the addressing style ${JSON.stringify(style)} is invalid`,
      "Set AWS_S3_ADDRESSING_STYLE, or addressing_style in the profile, to auto, virtual or path.",
    );
  // Amazon's wildcard certificate does not cover a name with dots.
  const isVirtual = style === "virtual" || (style === "auto" && !endpoint && /^[a-z0-9-]+$/.test(bucket));
  const bucketUrl = isVirtual ? url.replace("://", `://${bucket}.`) : `${url}/${bucket}`;
  if (!URL.canParse(bucketUrl))
    throw new UsageError(
      `${bucketUrl} is not a valid address`,
      "For an endpoint with an IP address, set AWS_S3_ADDRESSING_STYLE=path.",
    );
  const keyId = env["AWS_SSE_KMS_KEY_ID"];
  const algorithm = env["AWS_SERVER_SIDE_ENCRYPTION"] || (keyId && "aws:kms");
  const encryptionHeaders = {
    ...(algorithm && { "x-amz-server-side-encryption": algorithm }),
    ...(keyId && { "x-amz-server-side-encryption-aws-kms-key-id": keyId }),
  };
  const httpsAgent = await httpsAgentOf(env, await readCa(env["AWS_CA_BUNDLE"] || profile["ca_bundle"]));
  const requestHandler = {
    ...(httpsAgent && { httpsAgent }),
    connectionTimeout: S3_IDLE_TIMEOUT_MS,
    socketTimeout: S3_IDLE_TIMEOUT_MS,
  };
  const credentials = await credentialSourceOf(bucket, env, { region, requestHandler });
  return { bucketUrl, region, httpsAgent, encryptionHeaders, credentials };
}

function parseEndpoint(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.href !== url.origin + url.pathname) {
    // The text is not shown, because it may contain a password.
    throw new UsageError(
      "the S3 endpoint is not an http or https URL, or has a user, a password or a query",
      "Set AWS_ENDPOINT_URL to a URL such as https://s3.example.com:9000.",
    );
  }
  return url.href.replace(/\/+$/, "");
}

/** Returns the settings of the chosen profile and of its `services` section. A nested one has a name such as `s3.addressing_style`. */
async function readProfile(env: Environment): Promise<Environment> {
  const { parseKnownFiles } = await import("./libraries.ts");
  // The library throws if the user has no home directory, which a service does not need.
  const sections = await parseKnownFiles({ ignoreCache: true }).catch(() => undefined);
  const profile = sections?.[env["AWS_PROFILE"] || "default"];
  // The provider chain would continue with the role of the host.
  if (env["AWS_PROFILE"] && profile === undefined)
    throw new UsageError(
      `there is no profile ${env["AWS_PROFILE"]} in a readable config or credentials file of the AWS CLI`,
      "Correct or unset AWS_PROFILE.",
    );
  return { ...profile, ...sections?.[`services.${profile?.["services"]}`] };
}

async function readCa(path: string | undefined): Promise<string | undefined> {
  if (!path) return undefined;
  const ca = await readFile(path, "utf8").catch(() => "");
  if (ca.includes("-----BEGIN CERTIFICATE-----")) return ca;
  throw new UsageError(
    `${path} is missing or unreadable, or contains no certificate`,
    "Set AWS_CA_BUNDLE to a PEM file.",
  );
}

/** Returns an agent that trusts `ca` instead of Node's certificates, and uses HTTPS_PROXY for the hosts that NO_PROXY does not list. */
async function httpsAgentOf(env: Environment, ca: string | undefined): Promise<Agent | undefined> {
  // As in curl, a proxy without a scheme speaks HTTP.
  const proxy = (env["https_proxy"] || env["HTTPS_PROXY"] || undefined)?.replace(/^(?!\w+:\/\/)/, "http://");
  if (!proxy && ca === undefined) return undefined;
  if (proxy && !(/^https?:/i.test(proxy) && URL.canParse(proxy)))
    throw new UsageError(
      "HTTPS_PROXY is not an http or https URL",
      "Set HTTPS_PROXY to a URL such as http://proxy.example.com:3128.",
    );
  const { Agent, getProxyForUrl, HttpsProxyAgent } = await import("./libraries.ts");
  const { globalAgent } = await import("node:https");
  const tunnel = proxy && new HttpsProxyAgent(proxy, { keepAlive: true, timeout: S3_IDLE_TIMEOUT_MS });
  return new (class extends Agent {
    connect(request: ClientRequest, options: { host?: string | undefined; port: number }): Agent {
      Object.assign(options, { ca });
      if (!tunnel || !getProxyForUrl(`https://${options.host}:${options.port}`)) return globalAgent;
      // The library would present the proxy's rejection as a response of the server.
      request.once("proxyConnect", ({ statusCode }) => {
        if (statusCode !== 200) request.destroy(new Error(`HTTPS_PROXY responded with HTTP ${statusCode}`));
      });
      return tunnel;
    }
  })({ keepAlive: true });
}
