/** Opens the object store at a location from the command line. */

import { fileURLToPath } from "node:url";
import { type Clock, SystemClock } from "../../../lib/clock.ts";
import { UsageError } from "../../../lib/errors.ts";
import { type Fs, NodeFs } from "../../../lib/fs/fs.ts";
import type { Environment } from "../../../lib/settings.ts";
import { DirectoryStore } from "./directory-store.ts";
import { assertValidKey, type ObjectStore } from "./object-store.ts";
import { S3_RETRY_DELAYS_MS, S3Client } from "./s3-client.ts";
import { s3SettingsOf } from "./s3-settings.ts";
import { S3Store } from "./s3-store.ts";

export interface StoreOptions {
  /** "write" creates a missing directory. A bucket must exist in either case. */
  readonly access: "read" | "write";
  /** The source of the `AWS_*` variables. Default: `process.env`, which the libraries for profiles, roles and proxies always read. */
  readonly env?: Environment;
  /**
   * The pauses before the retries of an S3 request that failed as "unavailable". The default retries for about 10 s. A
   * caller that repeats failed operations itself passes an empty list.
   */
  readonly retryDelaysMs?: readonly number[];
  readonly fs?: Fs;
  readonly clock?: Clock;
}

/** A local path, or a path in a bucket. The latter has no slash at either end, and may be empty. */
export interface Location {
  readonly bucket: string | undefined;
  readonly path: string;
}

/**
 * Parses a path, a `file://` URL or `s3://BUCKET/PATH`. As in the AWS CLI, the path in a bucket is taken literally.
 * Throws UsageError for any other URL, so that a mistyped one does not become a local directory.
 */
export function parseLocation(text: string): Location {
  const hint =
    "Specify a local path or s3://BUCKET/PATH. For a service other than Amazon's, also set AWS_ENDPOINT_URL.";
  if (text === "") throw new UsageError("the location is empty", hint);
  if (text.startsWith("file:///")) return { bucket: undefined, path: fileURLToPath(text) };
  const scheme = /^(s3(?=:)|[a-z][a-z0-9+.-]+(?=:\/\/))/i.exec(text)?.[0];
  if (scheme === undefined) return { bucket: undefined, path: text };
  // The URL is not shown, because it may contain a password.
  if (scheme.toLowerCase() !== "s3") throw new UsageError(`${scheme}:// URLs are not supported`, hint);
  const [, bucket, path = ""] = /^s3:\/\/(\w[\w.-]*)(?:\/(.*?)\/?)?$/is.exec(text) ?? [];
  if (bucket === undefined)
    throw new UsageError("the S3 URL does not start with s3:// and a bucket's name", hint);
  if (path !== "") assertValidKey(`s3://${bucket}`, path);
  return { bucket, path };
}

/** Opens a store without contacting it. Throws if the location or an `AWS_*` setting is invalid, or if there are no credentials. */
export async function openStore(location: string | Location, options: StoreOptions): Promise<ObjectStore> {
  const { bucket, path } = typeof location === "string" ? parseLocation(location) : location;
  if (bucket === undefined) {
    const store = new DirectoryStore(options.fs ?? new NodeFs(), path);
    if (options.access === "write") await store.create();
    return store;
  }
  const { env = process.env, clock = new SystemClock(), retryDelaysMs = S3_RETRY_DELAYS_MS } = options;
  return new S3Store(new S3Client(await s3SettingsOf(bucket, env), clock, retryDelaysMs), bucket, path);
}
