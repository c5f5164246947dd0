/** An object store under a prefix of a bucket in Amazon S3 or a compatible service. */

import { inBatches } from "./byte-streams.ts";
import {
  assertValidKey,
  compareKeys,
  isObjectMissing,
  isValidKey,
  type ObjectStore,
  type StoredObject,
} from "./object-store.ts";
import { elementsOf, notS3Error, type S3Client, type S3Request } from "./s3-client.ts";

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

  async put(key: string, body: Uint8Array | AsyncIterable<Uint8Array>, signal?: AbortSignal): Promise<void> {
    const request = this.#requestFor("write", "PUT", key, signal);
    const creation = { ...request, isCreation: true };
    if (body instanceof Uint8Array) return void (await this.#client.call({ ...creation, body }));
    const parts = inBatches(body, S3_PART_BYTES);
    try {
      const first = (await parts.next()).value ?? new Uint8Array(0);
      if (first.length < S3_PART_BYTES) await this.#client.call({ ...creation, body: first });
      else await this.#putInParts(request, first, parts);
    } finally {
      await parts.return(undefined);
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
      await this.#client.call({ ...post, query: { uploadId }, body, root: "CompleteMultipartUploadResult" });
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
