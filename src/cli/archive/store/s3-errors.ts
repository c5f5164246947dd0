/** Describes the failures of requests to S3, and decides which of them a retry can fix. */

import type { IncomingHttpHeaders } from "node:http";
import { ObjectStoreError, type StoreFailureReason } from "./object-store.ts";
import { elementsOf, type S3Request } from "./s3-request.ts";

/** S3's codes for an upload that was damaged on its way or met another one. The SDK's rules are for all services, and lack them. */
const INTERRUPTED_CODES = /^(BadDigest|IncompleteBody|OperationAborted)$/;
const SERVER_HINT = "Check the S3 server, and try again.";

/** The server's rejection of credentials that have expired or were replaced. */
export class OutdatedCredentialsError extends ObjectStoreError {}

/** The server's rejection of the time in a signature. */
export class ClockSkewError extends ObjectStoreError {
  /** The server's time, or NaN if the response lacks it. */
  readonly serverTimeMs: number;

  constructor({ message, hint }: ObjectStoreError, date = "") {
    super("denied", message, hint);
    this.serverTimeMs = Date.parse(date);
  }
}

/** Returns whether S3 or an issuer of credentials may accept a request that it has rejected with this status and code. */
export async function isTransient(status: number, code: string): Promise<boolean> {
  const { isThrottlingError, isTransientError } = await import("./libraries.ts");
  const error = { name: code, message: "", $metadata: { httpStatusCode: status } };
  // Proxies have further statuses for their timeouts and outages.
  return isThrottlingError(error) || isTransientError(error) || status === 408 || status > 504;
}

/** Describes an error response. Only its code is shown, because the rest can repeat the request's credentials. */
export async function rejectionOf(
  request: S3Request,
  { status, headers }: { readonly status: number; readonly headers: IncomingHttpHeaders },
  text: string,
  { bucketUrl, region }: Readonly<Record<"bucketUrl" | "region", string>>,
): Promise<ObjectStoreError> {
  const code = /^[\w.]{1,64}$/.exec(elementsOf(text, "Code")[0] ?? "")?.[0] ?? "";
  const fail = (reason: StoreFailureReason, hint: string, why?: string): ObjectStoreError =>
    failure(
      request,
      reason,
      why ?? `${new URL(bucketUrl).origin} responded with HTTP ${status} ${code}`.trim(),
      hint,
    );
  if (code === "NoSuchKey") return fail("objectMissing", "Check the URL.", "the object does not exist");
  if (code === "NoSuchBucket")
    return fail(
      "storeMissing",
      "Create the bucket, or check the URL and AWS_ENDPOINT_URL.",
      "the bucket does not exist",
    );
  // As in the SDK, an error with the status 200 is a failure of the server.
  if (status < 300 || INTERRUPTED_CODES.test(code) || (await isTransient(status, code.replace(/^KMS\./, ""))))
    return fail("unavailable", SERVER_HINT);
  if (code.startsWith("KMS."))
    return fail(
      "failed",
      "Check that the KMS key exists and is enabled: AWS_SSE_KMS_KEY_ID, or else the bucket's default key.",
    );
  const bucketRegion = /^[\w-]+$/.exec(
    String(headers["x-amz-bucket-region"] ?? elementsOf(text, "Region")[0] ?? ""),
  )?.[0];
  if (bucketRegion !== undefined && bucketRegion !== region)
    return fail("failed", `Set AWS_REGION to ${bucketRegion}.`);
  if (code === "RequestTimeTooSkewed")
    return new ClockSkewError(fail("denied", "Correct the clock of this host."), headers.date);
  if (status === 401 || status === 403 || code.includes("Token")) {
    const hint =
      "Check the credentials (the AWS_* variables, the profile or the role), and that the bucket's policy allows this operation. If the policy requires encryption, set AWS_SERVER_SIDE_ENCRYPTION.";
    const error = fail("denied", hint);
    const isOutdated = /Token|InvalidAccessKeyId/.test(code);
    return isOutdated ? new OutdatedCredentialsError("denied", error.message, hint) : error;
  }
  return fail("failed", "Check the URL, AWS_ENDPOINT_URL, AWS_REGION and AWS_S3_ADDRESSING_STYLE.");
}

export function endedEarlyError(request: S3Request): ObjectStoreError {
  return failure(request, "unavailable", "the server has ended its response without a result", SERVER_HINT);
}

export function notS3Error(request: S3Request): ObjectStoreError {
  const hint = "Check that AWS_ENDPOINT_URL is the address of the S3 API, without the bucket's name.";
  return failure(request, "failed", "the server's response is not a valid S3 response", hint);
}

export function connectionError(
  request: S3Request,
  url: URL,
  error: Error & { code?: string },
): ObjectStoreError {
  const why = `the connection to ${url.origin} failed: ${error.message.trim() || error.code}`;
  return /CERT|SIGNATURE|EPROTO|ERR_SSL/.test(error.code ?? "")
    ? failure(
        request,
        "failed",
        why,
        "Check AWS_ENDPOINT_URL. If the server has a private CA, set AWS_CA_BUNDLE.",
      )
    : failure(
        request,
        "unavailable",
        why,
        "Check AWS_ENDPOINT_URL, HTTPS_PROXY, the network and the S3 server.",
      );
}

export function failure(
  { action }: S3Request,
  reason: StoreFailureReason,
  why: string,
  hint: string,
): ObjectStoreError {
  return new ObjectStoreError(reason, `cannot ${action}: ${why}`, hint);
}
