/**
 * Recognizes the values that contain a Kubernetes Secret. Whatever formats a value for a plan, a log, a history or a diff asks here.
 * Only the value counts, because a namespace, an import or a mirror can give it any key. Values have one character for each byte.
 */

import { hasSecretManifest } from "./secret-manifest.ts";

/** The start of a Secret as Kubernetes stores it in protobuf or in JSON, and of any encrypted object, whose kind is unknown. */
const SECRET_START =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: protobuf's tags and lengths are control characters
  /^(?:k8s\0\n.\n\x02v1\x12\x06Secret|k8s:enc:|\{"kind":"Secret","apiVersion":"v1","metadata")/s;
/** The tag with which Kubernetes starts CBOR, and the field `kind` of a Secret as byte strings or text strings (RFC 8949). */
const CBOR_START = "\xd9\xd9\xf7";
const CBOR_KIND = /[\x44\x64]kind[\x46\x66]Secret/;
/** The start of the name of Helm's record of a release. The record has the release's Secrets, even if it is a ConfigMap. */
export const HELM_RECORD_START = "sh.helm.release.v1.";
/** The start of gzip in base64, which is how Helm encodes a release. */
const HELM_RELEASE_START = "H4sI";

/** Returns whether a value is a Secret or a Helm record, or has a Secret embedded or quoted in it. */
export function holdsSecret(value = ""): boolean {
  return (
    SECRET_START.test(value) ||
    (value.startsWith(CBOR_START) && CBOR_KIND.test(value)) ||
    hasSecretManifest(value) ||
    (value.includes(HELM_RECORD_START) && value.includes(HELM_RELEASE_START))
  );
}

/** Returns a value, or a placeholder if it holds a Secret. */
export function maskSecret<Value extends string>(value: Value): Value {
  return holdsSecret(value) ? (`(hidden, ${value.length} bytes)` as Value) : value;
}
