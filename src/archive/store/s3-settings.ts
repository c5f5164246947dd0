/** Reads the endpoint, region and credentials for S3 from the variables and files that the AWS CLI uses. */

import { readFile } from "node:fs/promises";
import { homedir } from "node:os";
import { join } from "node:path";
import { errorCode, UsageError } from "../../lib/errors.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

export interface S3Settings {
  /** The bucket's HTTP URL, without a trailing slash. */
  readonly bucketUrl: string;
  readonly region: string;
  /** The certificates to trust instead of Node's, in PEM format. */
  readonly ca: string | undefined;
  /** Returns the credentials. Those in a file are read again, so that another program can renew them. */
  credentials(): Promise<S3Credentials>;
}

/** The ways to obtain temporary credentials, which need the AWS SDK. */
const UNSUPPORTED_VARIABLES = [
  "AWS_WEB_IDENTITY_TOKEN_FILE",
  "AWS_ROLE_ARN",
  "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
  "AWS_CONTAINER_CREDENTIALS_FULL_URI",
];
const UNSUPPORTED_PROFILE_SETTINGS = ["role_arn", "credential_process", "sso_session", "sso_start_url"];
const CREDENTIALS_HINT =
  "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE to a profile with access keys. Roles and single sign-on are not supported.";

/** Returns the settings for a bucket. Throws UsageError if a setting is invalid or unsupported, or credentials are missing. */
export async function s3SettingsOf(bucket: string, env: Environment): Promise<S3Settings> {
  const profile = await readProfile(env);
  const region = env["AWS_REGION"] || env["AWS_DEFAULT_REGION"] || profile.get("region") || "us-east-1";
  if (!/^[\w-]+$/.test(region))
    throw new UsageError(
      `the region ${JSON.stringify(region)} is invalid`,
      "Set AWS_REGION to a name such as eu-west-1.",
    );
  const endpoint = env["AWS_ENDPOINT_URL_S3"] || env["AWS_ENDPOINT_URL"] || profile.get("endpoint_url");
  const caPath = env["AWS_CA_BUNDLE"] || profile.get("ca_bundle");
  const ca = caPath ? await readSettingsFile(caPath) : undefined;
  if (caPath && !ca?.includes("-----BEGIN CERTIFICATE-----"))
    throw new UsageError(
      `${caPath} is missing or contains no certificate`,
      "Set AWS_CA_BUNDLE to a PEM file.",
    );
  const credentials = (): Promise<S3Credentials> => credentialsOf(bucket, env);
  await credentials();
  return {
    bucketUrl: endpoint ? `${parseEndpoint(endpoint)}/${bucket}` : awsUrlOf(bucket, region),
    region,
    ca,
    credentials,
  };
}

function awsUrlOf(bucket: string, region: string): string {
  const host = `s3.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
  // Amazon's wildcard certificate does not cover a name with dots.
  return /^[a-z0-9-]+$/.test(bucket) ? `https://${bucket}.${host}` : `https://${host}/${bucket}`;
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

async function credentialsOf(bucket: string, env: Environment): Promise<S3Credentials> {
  const fail = (why: string): UsageError =>
    new UsageError(`cannot access s3://${bucket}: ${why}`, CREDENTIALS_HINT);
  const names = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
  let values = names.map((name) => env[name]?.trim());
  if (!values[0] && !values[1]) {
    const profile = await readProfile(env);
    const unsupported =
      UNSUPPORTED_PROFILE_SETTINGS.find((name) => profile.has(name)) ??
      UNSUPPORTED_VARIABLES.find((name) => env[name] && !env["AWS_PROFILE"]);
    if (unsupported !== undefined) throw fail(`${unsupported} is not supported`);
    values = names.map((name) => profile.get(name.toLowerCase()));
  }
  const [accessKeyId, secretAccessKey, sessionToken] = values;
  if (!accessKeyId && !secretAccessKey) throw fail("no credentials were found");
  if (!accessKeyId || !secretAccessKey) throw fail(`${accessKeyId ? names[1] : names[0]} is not set`);
  // The error for an invalid HTTP header would show the value.
  const invalid = names.find((_, i) => /[^ -~]/.test(values[i] ?? ""));
  if (invalid !== undefined) throw fail(`${invalid} contains a character that is not printable ASCII`);
  return { accessKeyId, secretAccessKey, ...(sessionToken ? { sessionToken } : {}) };
}

/** Returns the settings of the chosen profile. Those in the credentials file override those in the config file. */
async function readProfile(env: Environment): Promise<Map<string, string>> {
  const name = env["AWS_PROFILE"] || "default";
  const settings = new Map<string, string>();
  // Keys in the environment are enough, so a service needs no home directory.
  const isOptional = Boolean(env["AWS_ACCESS_KEY_ID"]) && !env["AWS_PROFILE"];
  const paths: string[] = [];
  for (const [variable, file] of [
    ["AWS_CONFIG_FILE", "config"],
    ["AWS_SHARED_CREDENTIALS_FILE", "credentials"],
  ] as const) {
    let text: string | undefined;
    try {
      paths.push(env[variable] || join(env["HOME"] || homedir(), ".aws", file));
      text = await readSettingsFile(paths.at(-1)!);
    } catch (error) {
      if (!isOptional) throw error;
    }
    let section: string | undefined;
    for (const line of text?.split("\n") ?? []) {
      section = /^\s*\[\s*(?:profile\s+)?(.*?)\s*\]/.exec(line)?.[1] ?? section;
      const setting = /^\s*(\w+)\s*=\s*(.*?)\s*$/.exec(line);
      if (setting !== null && section === name) settings.set(setting[1]!.toLowerCase(), setting[2]!);
    }
  }
  if (env["AWS_PROFILE"] && settings.size === 0)
    throw new UsageError(
      `there is no profile ${name} in ${paths.join(" or ")}`,
      "Correct or unset AWS_PROFILE.",
    );
  return settings;
}

async function readSettingsFile(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, "utf8");
  } catch (error) {
    if (errorCode(error) === "ENOENT" || errorCode(error) === "ENOTDIR") return undefined;
    throw new UsageError(
      `cannot read ${path}: ${(error as Error).message}`,
      "Check the path and its permissions.",
    );
  }
}
