/** Sends signed requests to an S3 bucket. All timeouts and retries of the S3 store are here. */

import { createHash } from "node:crypto";
import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { afterIdleTimeout, type Clock } from "../../../lib/clock.ts";
import { isUnavailable, type ObjectStoreError } from "./object-store.ts";
import {
  ClockSkewError,
  connectionError,
  endedEarlyError,
  failure,
  notS3Error,
  OutdatedCredentialsError,
  rejectionOf,
} from "./s3-errors.ts";
import type { S3Request } from "./s3-request.ts";
import { S3_IDLE_TIMEOUT_MS, type S3Settings } from "./s3-settings.ts";

/** The pauses before the retries of a request. If the settings ask for more attempts, the last pause is repeated. */
export const S3_RETRY_DELAYS_MS = [200, 1_000, 3_000, 6_000];
/** Maximum size of a response other than an object. A page of 1,000 of the longest keys, escaped, has 3.3 MB. */
const DOCUMENT_BYTES_MAX = 8 << 20;
/** Size of the writes of a request's body. Each completed write counts as progress. */
const WRITE_BYTES = 64 * 1024;

interface S3Response {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  /** The body. Iterating it, or calling `cancel`, releases the connection. */
  readonly blocks: AsyncIterable<Buffer>;
  cancel(): void;
}

export class S3Client {
  readonly #settings: S3Settings;
  readonly #clock: Clock;
  readonly #retryDelaysMs: readonly number[];
  /** The time by which the server's clock is ahead. Signatures use the server's time once it has rejected that of this host. */
  #clockOffsetMs = 0;

  constructor(settings: S3Settings, clock: Clock, retryDelaysMs: readonly number[]) {
    this.#settings = settings;
    this.#clock = clock;
    this.#retryDelaysMs = retryDelaysMs;
  }

  /** Sends a request, which must be safe to repeat, and returns its whole response. */
  async call(request: S3Request): Promise<{ readonly text: string; readonly etag: string | undefined }> {
    for (let failures = 0; ; failures++) {
      try {
        const response = await this.#send(request, {});
        const text = await textOf(request, response);
        // S3 can report an error with status 200, after it has sent the headers.
        if (response.status >= 300 || text.includes("<Error>"))
          throw await rejectionOf(request, response, text, this.#settings);
        const { etag } = response.headers;
        const { root, method } = request;
        const isComplete = root === undefined || text.trimEnd().endsWith(`</${root}>`);
        if (!isComplete && request.mayEndEarly) throw endedEarlyError(request);
        // A web server or a proxy's login page can respond with 200 to anything.
        if (!isComplete || (method === "PUT" && etag === undefined)) throw notS3Error(request);
        return { text, etag };
      } catch (error) {
        await this.#pauseBeforeRetry(error, failures, request.signal);
      }
    }
  }

  /** Yields the bytes of an object. After a failure it continues where it stopped, unless the object has changed. */
  async *download(request: S3Request): AsyncGenerator<Uint8Array> {
    let offset = 0;
    let etag: string | undefined;
    for (let failures = 0; ; failures++) {
      try {
        const response = await this.#send(request, offset === 0 ? {} : { range: `bytes=${offset}-` });
        if (response.status >= 300)
          throw await rejectionOf(request, response, await textOf(request, response), this.#settings);
        if (offset === 0) etag = response.headers.etag;
        const range = response.headers["content-range"] ?? "";
        const isRest =
          etag !== undefined && response.headers.etag === etag && range.startsWith(`bytes ${offset}-`);
        if (offset > 0 && !isRest) {
          response.cancel();
          throw failure(
            request,
            "failed",
            "the download was interrupted and cannot be resumed",
            "Try again.",
          );
        }
        for await (const block of response.blocks) {
          offset += block.length;
          failures = 0;
          yield block;
        }
        return;
      } catch (error) {
        await this.#pauseBeforeRetry(error, failures, request.signal);
      }
    }
  }

  /** Waits until the next attempt is due. Throws `error` if there is to be none. */
  async #pauseBeforeRetry(error: unknown, failures: number, signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    const { credentials, attemptsMax = this.#retryDelaysMs.length + 1 } = this.#settings;
    if (error instanceof OutdatedCredentialsError && credentials.forget !== undefined) {
      credentials.forget();
      if (failures === 0) return;
    }
    if (error instanceof ClockSkewError && !Number.isNaN(error.serverTimeMs)) {
      this.#clockOffsetMs = error.serverTimeMs - this.#clock.wallMs();
      if (failures === 0) return;
    }
    const delayMs = this.#retryDelaysMs[failures] ?? this.#retryDelaysMs.at(-1);
    if (delayMs === undefined || failures + 1 >= attemptsMax || !isUnavailable(error)) throw error;
    // The clock's timers would not keep the process alive.
    await sleep(delayMs, undefined, { signal }).catch(() => signal?.throwIfAborted());
  }

  async #send(request: S3Request, extraHeaders: Record<string, string>): Promise<S3Response> {
    const { method, key, query = {}, body = new Uint8Array(0), signal } = request;
    const { bucketUrl, region, httpsAgent, encryptionHeaders, credentials } = this.#settings;
    const search = Object.entries(query).map(([name, value]) => `${name}=${escapeUrl(value)}`);
    const url = new URL(key === "" ? bucketUrl : `${bucketUrl}/${key.split("/").map(escapeUrl).join("/")}`);
    url.search = search.join("&");
    // Some servers check only one of the two digests.
    const headers: Record<string, string> = {
      ...extraHeaders,
      ...(request.isCreation && encryptionHeaders),
      "x-amz-content-sha256": digestOf("sha256", body, "hex"),
    };
    if (method === "PUT" || method === "POST") {
      headers["content-md5"] = digestOf("md5", body, "base64");
      headers["content-length"] = String(body.length);
    }
    const { AwsV4Signer } = await import("./libraries.ts");
    const { accessKeyId, secretAccessKey, sessionToken } = await credentials.get();
    const signed = await new AwsV4Signer({
      accessKeyId,
      secretAccessKey,
      ...(sessionToken && { sessionToken }),
      method,
      url: url.href,
      headers,
      region,
      service: "s3",
      datetime: new Date(this.#clock.wallMs() + this.#clockOffsetMs).toISOString().replace(/[-:]|\.\d+/g, ""),
    }).sign();
    const isHttps = url.protocol === "https:";
    const transport = isHttps ? await import("node:https") : await import("node:http");
    signal?.throwIfAborted();
    const outgoing = transport.request(url, {
      method,
      headers: Object.fromEntries(signed.headers),
      agent: isHttps ? httpsAgent : undefined,
      signal,
    });
    const watchdog = new Watchdog(this.#clock, outgoing);
    const broken = (error: unknown): ObjectStoreError =>
      connectionError(request, url, watchdog.error ?? (error as Error));
    const incoming = await new Promise<IncomingMessage>((resolve, reject) => {
      outgoing.on("response", resolve).on("error", (error) => reject(broken(error)));
      writeBody(outgoing, body, watchdog);
    }).finally(() => watchdog.stop());
    async function* blocks(): AsyncGenerator<Buffer> {
      try {
        watchdog.restart();
        for await (const block of incoming) {
          // The time that the reader takes does not count.
          watchdog.stop();
          yield block;
          watchdog.restart();
        }
      } catch (error) {
        throw broken(error);
      } finally {
        watchdog.stop();
        if (!outgoing.writableEnded) outgoing.destroy();
      }
    }
    return {
      status: incoming.statusCode ?? 0,
      headers: incoming.headers,
      blocks: blocks(),
      cancel: () => void outgoing.destroy(),
    };
  }
}

/** Destroys a request that makes no progress. */
class Watchdog {
  /** The reason for which the request was destroyed, if it was. */
  error: Error | undefined;
  readonly #clock: Clock;
  readonly #request: ClientRequest;
  #timer: { cancel(): void } | undefined;

  constructor(clock: Clock, request: ClientRequest) {
    this.#clock = clock;
    this.#request = request;
  }

  restart(): void {
    this.stop();
    this.#timer = afterIdleTimeout(this.#clock, S3_IDLE_TIMEOUT_MS, () => {
      this.error = new Error(`no progress for ${S3_IDLE_TIMEOUT_MS / 1000} s`);
      this.#request.destroy(this.error);
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }
}

/** Sends the body of a request. It stops if the server responds early, as a server does that rejects the request. */
function writeBody(request: ClientRequest, body: Uint8Array, watchdog: Watchdog): void {
  let hasResponse = false;
  request.once("response", () => {
    hasResponse = true;
  });
  const writeFrom = (offset: number): void => {
    if (hasResponse || request.destroyed) return;
    watchdog.restart();
    const end = offset + WRITE_BYTES;
    if (end >= body.length) request.end(body.subarray(offset));
    else request.write(body.subarray(offset, end), (error) => error ?? writeFrom(end));
  };
  writeFrom(0);
}

async function textOf(request: S3Request, { blocks }: S3Response): Promise<string> {
  const all: Buffer[] = [];
  let sizeBytes = 0;
  for await (const block of blocks) {
    all.push(block);
    sizeBytes += block.length;
    if (sizeBytes > DOCUMENT_BYTES_MAX) throw notS3Error(request);
  }
  return Buffer.concat(all).toString();
}

function digestOf(algorithm: string, bytes: Uint8Array, encoding: "hex" | "base64"): string {
  return createHash(algorithm).update(bytes).digest(encoding);
}

/** Escapes all but the unreserved characters of RFC 3986, as the signature does. */
function escapeUrl(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (each) => `%${each.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}
