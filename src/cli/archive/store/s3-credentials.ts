/** Obtains the credentials for S3 from the providers of the AWS SDK, which also renew them before they expire. */

import { UsageError } from "../../../lib/errors.ts";
import type { Environment } from "../../../lib/settings.ts";
import { ObjectStoreError } from "./object-store.ts";
import { isTransient } from "./s3-errors.ts";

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

/** The settings of which each gives a profile credentials. A profile without them can still set a region. */
const PROFILE_SOURCES = [
  "aws_access_key_id",
  "credential_process",
  "sso_session",
  "sso_start_url",
  "login_session",
];
/** The settings of which `role_arn` needs one. */
const ROLE_SOURCES = ["source_profile", "credential_source", "web_identity_token_file"];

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
  profile: Environment,
  client: { readonly region: string; readonly requestHandler: Record<string, unknown> },
): Promise<CredentialSource> {
  // Keys in the environment override AWS_PROFILE, as in the AWS CLI. The SDK has the opposite order.
  const keys = keysIn(env, bucket);
  if (keys !== undefined) return { get: async () => keys };
  const { defaultProvider, fromHttp, fromIni } = await import("./libraries.ts");
  // The SDK's chain discards the error of a profile or a container, and continues with another identity or none.
  const chosen = chosenSourceOf(env, profile);
  const newProvider = { profile: fromIni, container: fromHttp, any: defaultProvider }[chosen];
  const options = {
    profile: env["AWS_PROFILE"] || "default",
    ignoreCache: true,
    logger: silentLogger,
    parentClientConfig: client,
    // Single sign-on has a region of its own.
    clientConfig: { requestHandler: client.requestHandler },
  };
  let provider: (() => Promise<S3Credentials>) | undefined;
  const source = {
    async get(): Promise<S3Credentials> {
      try {
        provider ??= newProvider(options);
        return await provider();
      } catch (error) {
        throw await (chosen === "container" ? containerError : providerError)(bucket, error as SdkError);
      }
    },
    forget(): void {
      provider = undefined;
    },
  };
  // An outage of the issuer is left to the retries of the first request.
  await source.get().catch((error: ObjectStoreError) => {
    if (error.reason !== "unavailable") throw error;
  });
  return source;
}

/** Returns the first source in the SDK's order that the user has configured, if it is one whose errors the chain discards. */
function chosenSourceOf(env: Environment, profile: Environment): "profile" | "container" | "any" {
  const has = (name: string) => Boolean(profile[name]);
  if (PROFILE_SOURCES.some(has) || (has("role_arn") && ROLE_SOURCES.some(has))) return "profile";
  if (env["AWS_WEB_IDENTITY_TOKEN_FILE"] && env["AWS_ROLE_ARN"]) return "any";
  return env["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"] || env["AWS_CONTAINER_CREDENTIALS_FULL_URI"]
    ? "container"
    : "any";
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

/** Describes a failure of the container's endpoint. The SDK has its status, or the error of the connection, only in the message. */
async function containerError(bucket: string, { name, message }: SdkError): Promise<Error> {
  const status = /responded with status: (\d+)/.exec(message)?.[1];
  const isUnavailable = status ? await isTransient(Number(status), "") : /^\w*Error\b/.test(message);
  // The error for invalid JSON quotes the response.
  const why = status
    ? `it responded with HTTP ${status}`
    : name === "SyntaxError"
      ? "its response is not JSON"
      : message.split("\n")[0];
  return new ObjectStoreError(
    isUnavailable ? "unavailable" : "denied",
    `cannot obtain credentials for s3://${bucket} from the container's endpoint: ${why}`,
    "Check the role of this task or pod, the agent that serves its credentials, and the AWS_CONTAINER_* variables.",
  );
}

/** Describes a failure of any other provider. Of a response only the code is shown, because the rest can repeat the request's token. */
async function providerError(bucket: string, { name, message, code, $metadata }: SdkError): Promise<Error> {
  if (message.includes("from any providers")) return usageError(bucket, "no credentials were found");
  // The rest of this message has the command's arguments and output, which can be secret.
  if (message.startsWith("Command failed"))
    return new ObjectStoreError(
      "denied",
      `cannot obtain credentials for s3://${bucket}: the profile's credential_process has failed`,
      "Run that command yourself to see its error.",
    );
  const status = $metadata?.httpStatusCode;
  const isUnavailable =
    $metadata !== undefined &&
    (status === undefined || name.startsWith("IDPCommunication") || (await isTransient(status, name)));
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
