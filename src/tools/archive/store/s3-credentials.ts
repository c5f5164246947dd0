/** Obtains the credentials for S3 from the provider chain of the AWS SDK, which also renews them before they expire. */

import { UsageError } from "../../../lib/errors.ts";
import type { Environment } from "../../../lib/settings.ts";
import { ObjectStoreError } from "./object-store.ts";

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

export interface CredentialSource {
  get(): Promise<S3Credentials>;
  /** Forgets credentials that the server has rejected, for example those of a file that has changed. Absent if they cannot change. */
  forget?(): void;
}

/** The fields that the SDK adds to the error of a request. */
interface SdkError extends Error {
  readonly code?: string;
  readonly $metadata?: { readonly httpStatusCode?: number };
}

/** Keeps the SDK from printing to stderr. If it cannot renew credentials, the first request after their expiry reports why. */
const silentLogger = { debug() {}, info() {}, warn() {}, error() {} };

/**
 * Returns the source of a bucket's credentials.
 *
 * @param client - The settings for requests to STS and single sign-on. Requests for the role of a host or container do not use them.
 * @throws UsageError if there are no credentials, and ObjectStoreError if their issuer rejects the request.
 */
export async function credentialSourceOf(
  bucket: string,
  env: Environment,
  client: { readonly region: string; readonly requestHandler: Record<string, unknown> },
): Promise<CredentialSource> {
  // Keys in the environment override AWS_PROFILE, as in the AWS CLI. The SDK has the opposite order.
  const keys = keysIn(env, bucket);
  if (keys !== undefined) return { get: async () => keys };
  const { defaultProvider } = await import("./libraries.ts");
  const newChain = () =>
    defaultProvider({
      ignoreCache: true,
      logger: silentLogger,
      parentClientConfig: client,
      // Single sign-on has a region of its own.
      clientConfig: { requestHandler: client.requestHandler },
    });
  let chain = newChain();
  const source = {
    get: () => chain().catch((error: SdkError) => Promise.reject(chainError(bucket, error))),
    forget: (): void => {
      chain = newChain();
    },
  };
  // An outage of the issuer is left to the retries of the first request.
  await source.get().catch((error: ObjectStoreError) => {
    if (error.reason !== "unavailable") throw error;
  });
  return source;
}

function keysIn(env: Environment, bucket: string): S3Credentials | undefined {
  const names = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
  const values = names.map((name) => env[name]?.trim());
  const [accessKeyId, secretAccessKey, sessionToken] = values;
  if (!accessKeyId && !secretAccessKey) return undefined;
  if (!accessKeyId || !secretAccessKey) throw usageError(bucket, `${names[accessKeyId ? 1 : 0]} is not set`);
  // The error for an invalid HTTP header would show the value.
  const invalid = names.find((_, i) => /[^ -~]/.test(values[i] ?? ""));
  if (invalid !== undefined)
    throw usageError(bucket, `${invalid} contains a character that is not printable ASCII`);
  return { accessKeyId, secretAccessKey, ...(sessionToken ? { sessionToken } : {}) };
}

/** Describes a failure of the chain. Of a response only the code is shown, because the rest can repeat the request's token. */
function chainError(bucket: string, { name, message, code, $metadata }: SdkError): Error {
  if (message.includes("from any providers")) return usageError(bucket, "no credentials were found");
  const status = $metadata?.httpStatusCode;
  const isUnavailable =
    $metadata !== undefined &&
    (status === undefined || status >= 500 || /Throttl|IDPCommunication/.test(name));
  const why = status === undefined ? message || code : `their issuer responded with HTTP ${status} ${name}`;
  return new ObjectStoreError(
    isUnavailable ? "unavailable" : "denied",
    `cannot obtain credentials for s3://${bucket}: ${why}`,
    isUnavailable
      ? "Check that this host can reach STS, and check HTTPS_PROXY and AWS_ENDPOINT_URL_STS."
      : "Check the profile, or AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE, and the role's trust policy.",
  );
}

function usageError(bucket: string, why: string): UsageError {
  return new UsageError(
    `cannot access s3://${bucket}: ${why}`,
    "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, set AWS_PROFILE to a profile that works with the AWS CLI, or give this host or pod an IAM role.",
  );
}
