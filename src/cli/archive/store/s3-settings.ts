/** Reads the settings for S3 from the variables and profiles that the AWS CLI uses. */

import { readFile } from "node:fs/promises";
import type { Agent, ClientRequest } from "node:http";
import { UsageError } from "../../../lib/errors.ts";
import type { Environment } from "../../../lib/settings.ts";
import { toUtf8Pem } from "../../../lib/text/decode-text.ts";
import { type CredentialSource, credentialSourceOf } from "./s3-credentials.ts";
import { endpointOf } from "./s3-endpoint.ts";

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
  /** Maximum number of times that a request is sent, if the user has set it. */
  readonly attemptsMax: number | undefined;
}

/** Returns the settings for a bucket. Throws UsageError if a setting is invalid, and fails like {@link credentialSourceOf}. */
export async function s3SettingsOf(bucket: string, env: Environment): Promise<S3Settings> {
  const profile = await readProfile(env);
  const { bucketUrl, region } = await endpointOf(bucket, env, profile);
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
  const attemptsMax = attemptsMaxOf(env["AWS_MAX_ATTEMPTS"] || profile["max_attempts"]);
  const credentials = await credentialSourceOf(bucket, env, profile, { region, requestHandler });
  return { bucketUrl, region, httpsAgent, encryptionHeaders, credentials, attemptsMax };
}

function attemptsMaxOf(text: string | undefined): number | undefined {
  if (!text) return undefined;
  if (/^[1-9]\d*$/.test(text)) return Number(text);
  throw new UsageError(
    `the number of attempts ${JSON.stringify(text)} is invalid`,
    "Set AWS_MAX_ATTEMPTS, or max_attempts in the profile, to a positive integer.",
  );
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
  const ca = toUtf8Pem(await readFile(path).catch(() => Buffer.alloc(0)), path).toString();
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
