/** The form of a request to S3, and the reading of the XML in its response. */

export interface S3Request {
  /** What the request does, to follow "cannot" in a message, such as "read s3://bucket/key". */
  readonly action: string;
  readonly method: "GET" | "PUT" | "POST" | "DELETE";
  /** The object's key in the bucket, or "" for the bucket itself. */
  readonly key: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** True if the request starts a new object. S3 rejects the headers for server-side encryption on other requests. */
  readonly isCreation?: boolean;
  /** The root element that the response must have, if the response is an XML document. */
  readonly root?: string;
  /** True if S3 sends the status 200 before it does the work, so that an incomplete document means a failure of the server. */
  readonly mayEndEarly?: boolean;
  readonly signal: AbortSignal | undefined;
}

/** Returns the content of each element with this name, still escaped. S3's documents need no general XML parser. */
export function elementsOf(xml: string, name: string): string[] {
  return xml
    .split(`<${name}>`)
    .slice(1)
    .map((rest) => rest.split(`</${name}>`, 1)[0]!);
}
