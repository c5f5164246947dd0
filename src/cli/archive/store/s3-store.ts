/** An object store under a prefix of a bucket in Amazon S3 or a compatible service. */

import { createHash } from "node:crypto";
import { inBatches } from "./byte-streams.ts";
import {
  assertValidKey,
  compareKeys,
  isObjectMissing,
  isUnavailable,
  isValidKey,
  type ObjectStore,
  ObjectStoreError,
  type StoredObject,
} from "./object-store.ts";
import type { S3Client } from "./s3-client.ts";
import { notS3Error } from "./s3-errors.ts";
import { elementsOf, type S3Request } from "./s3-request.ts";

/** Size of the parts of a streamed object. S3 allows 10,000 parts, so an object can have 156 GiB. */
export const S3_PART_BYTES = 16 << 20;
/** Maximum time that a failed or cancelled upload spends on removing its parts. */
const ABORT_TIMEOUT_MS = 5_000;
const XML_ENTITIES: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };

export class S3Store implements ObjectStore {
  readonly url: string;
  readonly #client: S3Client;
  /** The start of every key in the bucket. It is empty or ends with a slash, so that `prod` does not include `prod2`. */
  readonly #prefix: string;

  constructor(client: S3Client, bucket: string, folder: string) {
    this.url = folder === "" ? `s3://${bucket}` : `s3://${bucket}/${folder}`;
    this.#client = client;
    this.#prefix = folder === "" ? "" : `${folder}/`;
  }

  /**
   * A request is repeated if its response is lost. A bucket with a lock or a retention policy rejects that as an overwrite, and any
   * bucket can reject the repeated end of a multipart upload. Each service has its own error for this, so every rejection is checked.
   */
  async put(
    key: string,
    body: Uint8Array | AsyncIterable<Uint8Array>,
    signal?: AbortSignal,
    isKeyUnique = false,
  ): Promise<void> {
    const hash = createHash("sha256");
    let sizeBytes = 0;
    let isRead = false;
    async function* measured(): AsyncGenerator<Uint8Array> {
      for await (const block of body instanceof Uint8Array ? [body] : body) {
        sizeBytes += block.length;
        if (!isKeyUnique) hash.update(block);
        yield block;
      }
      isRead = true;
    }
    const request = this.#requestFor("write", "PUT", key, signal);
    try {
      if (body instanceof Uint8Array) {
        await Array.fromAsync(measured());
        await this.#client.call({ ...request, isCreation: true, body });
      } else await this.#putStream(request, measured());
    } catch (error) {
      if (!isRead || !(error instanceof ObjectStoreError) || isUnavailable(error)) throw error;
      const checking = isKeyUnique
        ? this.#hasSize(key, sizeBytes, signal)
        : this.#hasDigest(key, hash.digest("hex"), signal);
      const isStored = await checking.catch((failure) => {
        signal?.throwIfAborted();
        if (isUnavailable(failure)) throw failure;
      });
      if (!isStored) throw error;
    }
  }

  async *get(key: string, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
    yield* this.#client.download(this.#requestFor("read", "GET", key, signal));
  }

  async *list(prefix: string, signal?: AbortSignal): AsyncGenerator<StoredObject> {
    const start = this.#prefix + prefix;
    const request: S3Request = {
      action: `list ${this.url}`,
      method: "GET",
      key: "",
      root: "ListBucketResult",
      signal,
    };
    const query: Record<string, string> = { "list-type": "2", "encoding-type": "url", prefix: start };
    const tokens = new Set<string>();
    const objects: StoredObject[] = [];
    for (;;) {
      const { text } = await this.#client.call({ ...request, query });
      const isUrlEncoded = textIn(text, "EncodingType") === "url";
      for (const entry of elementsOf(text, "Contents")) {
        const listed = textIn(entry, "Key");
        const name = isUrlEncoded ? decodeKey(listed) : listed;
        const sizeBytes = Number(textIn(entry, "Size"));
        if (name === undefined || !name.startsWith(start) || !Number.isSafeInteger(sizeBytes))
          throw notS3Error(request);
        const key = name.slice(this.#prefix.length);
        // Web consoles create objects that end with a slash to represent folders.
        if (isValidKey(key)) objects.push({ key, sizeBytes });
      }
      if (textIn(text, "IsTruncated") === "false") break;
      const token = textIn(text, "NextContinuationToken");
      if (!token || tokens.has(token)) throw notS3Error(request);
      tokens.add(token);
      query["continuation-token"] = token;
    }
    // SeaweedFS lists `a/b` before `a-b`, unlike Amazon S3.
    yield* objects.sort((left, right) => compareKeys(left.key, right.key));
  }

  async delete(key: string, signal?: AbortSignal): Promise<void> {
    try {
      await this.#client.call(this.#requestFor("delete", "DELETE", key, signal));
    } catch (error) {
      if (!isObjectMissing(error)) throw error;
    }
  }

  #requestFor(
    operation: string,
    method: S3Request["method"],
    key: string,
    signal: AbortSignal | undefined,
  ): S3Request {
    assertValidKey(this.url, key);
    return { action: `${operation} ${this.url}/${key}`, method, key: this.#prefix + key, signal };
  }

  /** Needs no permission to read, which the credentials of an archiver or a backup job can lack. */
  async #hasSize(key: string, sizeBytes: number, signal: AbortSignal | undefined): Promise<boolean> {
    const listed = await Array.fromAsync(this.list(key, signal));
    return listed.some((object) => object.key === key && object.sizeBytes === sizeBytes);
  }

  /** Reads the object, because its ETag is no digest if the server encrypts it with KMS. */
  async #hasDigest(key: string, sha256: string, signal: AbortSignal | undefined): Promise<boolean> {
    const hash = createHash("sha256");
    for await (const block of this.get(key, signal)) hash.update(block);
    return hash.digest("hex") === sha256;
  }

  async #putStream(request: S3Request, body: AsyncIterable<Uint8Array>): Promise<void> {
    const parts = inBatches(body, S3_PART_BYTES);
    try {
      const first = (await parts.next()).value ?? new Uint8Array(0);
      if (first.length < S3_PART_BYTES)
        await this.#client.call({ ...request, isCreation: true, body: first });
      else await this.#putInParts(request, first, parts);
    } finally {
      await parts.return(undefined);
    }
  }

  /** Makes a multipart upload. The object appears with the last request, which is sent only after `rest` has ended. */
  async #putInParts(request: S3Request, first: Uint8Array, rest: AsyncIterable<Uint8Array>): Promise<void> {
    const post: S3Request = { ...request, method: "POST" };
    const started = await this.#client.call({
      ...post,
      query: { uploads: "" },
      isCreation: true,
      root: "InitiateMultipartUploadResult",
    });
    const uploadId = textIn(started.text, "UploadId");
    if (!uploadId) throw notS3Error(request);
    const parts: string[] = [];
    const upload = async (body: Uint8Array): Promise<void> => {
      const partNumber = String(parts.length + 1);
      const { etag } = await this.#client.call({ ...request, query: { partNumber, uploadId }, body });
      parts.push(`<Part><PartNumber>${partNumber}</PartNumber><ETag>${etag}</ETag></Part>`);
    };
    try {
      await upload(first);
      for await (const part of rest) await upload(part);
      const body = Buffer.from(`<CompleteMultipartUpload>${parts.join("")}</CompleteMultipartUpload>`);
      await this.#client.call({
        ...post,
        query: { uploadId },
        body,
        root: "CompleteMultipartUploadResult",
        mayEndEarly: true,
      });
    } catch (error) {
      // The parts of an unfinished upload are invisible, but are charged for.
      const signal = AbortSignal.timeout(ABORT_TIMEOUT_MS);
      await this.#client
        .call({ ...request, method: "DELETE", query: { uploadId }, signal })
        .catch(() => undefined);
      throw error;
    }
  }
}

/** Decodes a key in a listing that is URL-encoded. Returns undefined if the encoding is invalid. */
function decodeKey(text: string | undefined): string | undefined {
  try {
    return text && decodeURIComponent(text.replaceAll("+", " "));
  } catch {
    return undefined;
  }
}

/** Returns the text of the first element with this name. */
function textIn(xml: string, name: string): string | undefined {
  return elementsOf(xml, name)[0]?.replace(/&(#?)(\w+);/g, (entity, isNumber: string, body: string) =>
    isNumber ? String.fromCodePoint(Number(body.replace("x", "0x"))) : (XML_ENTITIES[body] ?? entity),
  );
}
