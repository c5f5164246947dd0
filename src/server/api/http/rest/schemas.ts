/** The schemas that several REST routes share, and the conversions between stored bytes and JSON. */

import { isUtf8 } from "node:buffer";
import { z } from "zod";
import type { KeyValue as StoredKeyValue } from "../../../../codec/index.ts";
import type { JsonKey, JsonValue, KeyValue } from "../../../../lib/api/rest-types.ts";
import {
  authorHeader,
  authorKinds,
  type JsonStamp,
  noteBytesMax,
  noteHeader,
  operationHeader,
  toJsonStamp,
  unverifiedNameBytesMax,
} from "../../../../lib/api/stamp.ts";
import { type ByteString, toBytes, toUtf8 } from "../../../../lib/bytes.ts";
import { hexId } from "../../../../lib/text/format.ts";
import type { MemberNode } from "../../../node/index.ts";
import type { VersionedRecord } from "../../../storage/index.ts";

/** A query option that holds arbitrary bytes, such as a key. */
export const bytesOption = z.string().transform((text) => text as ByteString);

/** A query option that is false unless it is given. `?name` is short for `?name=true`. */
export const flagOption = (description: string) => z.boolean().default(false).describe(description);

/** A revision in a request. */
export const revisionSchema = z.int().min(1);

/** A lease, member or cluster id. */
export const hexIdSchema = z.string().regex(/^[0-9a-fA-F]{1,16}$/, "expected up to 16 hexadecimal digits");

/** A lease id in a request, converted to the signed number that the store uses. */
export const leaseIdSchema = hexIdSchema.transform((text) => BigInt.asIntN(64, BigInt(`0x${text}`)));

/** The fields of a {@link JsonKey}, for use in `z.object`. */
export const keyFields = {
  key: z.string().optional().describe("The key, if it is valid UTF-8."),
  keyB64: z.base64().optional().describe("The key in base64, instead of `key`."),
};

/** The fields of a {@link JsonValue}, for use in `z.object`. */
export const valueFields = {
  value: z.string().optional().describe("The value, if it is valid UTF-8."),
  valueB64: z.base64().optional().describe("The value in base64, instead of `value`."),
};

export const keyValueSchema = z
  .object({
    ...keyFields,
    ...valueFields,
    createRevision: z.int().describe("The revision at which the key was created."),
    modRevision: z.int().describe("The revision of the last change to the key."),
    version: z.int().describe("The number of times that the key was written since it was created."),
    lease: hexIdSchema.optional().describe("The lease that the key is attached to, if any."),
  })
  .meta({ id: "KeyValue", description: "A key with its value and metadata." });

/** Returns `{ key }` if the bytes are valid UTF-8, otherwise `{ keyB64 }`. */
export function jsonKey(key: ByteString): JsonKey {
  const bytes = toBytes(key);
  return isUtf8(bytes) ? { key: bytes.toString("utf8") } : { keyB64: bytes.toString("base64") };
}

/** Returns `{ value }` if the bytes are valid UTF-8, otherwise `{ valueB64 }`. */
export function jsonValue(value: ByteString): JsonValue {
  const bytes = toBytes(value);
  return isUtf8(bytes) ? { value: bytes.toString("utf8") } : { valueB64: bytes.toString("base64") };
}

/** Converts a stored key to JSON, without its value if `keysOnly` is true. */
export function jsonKeyValue(kv: StoredKeyValue, keysOnly = false): KeyValue {
  return {
    ...jsonKey(kv.key),
    ...(keysOnly ? {} : jsonValue(kv.value)),
    createRevision: kv.createRevision,
    modRevision: kv.modRevision,
    version: kv.version,
    ...(kv.lease === 0n ? {} : { lease: hexId(kv.lease) }),
  };
}

/** The request headers of the routes that change keys. */
export const stampHeaders = {
  [noteHeader]: `The reason for the change, which the history shows. It is percent-encoded UTF-8 of at most ${noteBytesMax} bytes.`,
  [operationHeader]: "An ID from `metastore operation`. The writes that carry it can be undone together.",
  [authorHeader]: `A name for a client without credentials, which the history shows as unverified. It is percent-encoded UTF-8 of at most ${unverifiedNameBytesMax} bytes. It is ignored if the request has a user or a client certificate.`,
};

/** The fields that say who made a change, when and why. */
export const stampFields = {
  author: z.string().optional().describe("The user, certificate name or IP address that made the change."),
  authorKind: z
    .enum(authorKinds)
    .optional()
    .describe(
      "What `author` names. `server` has no author, and means that the cluster made the change itself.",
    ),
  unverifiedName: z
    .string()
    .optional()
    .describe(
      `The name that a client without credentials gave itself in the header \`${authorHeader}\`. Nothing has verified it, and \`author\` is the client's address.`,
    ),
  time: z.iso.datetime().optional().describe("The approximate commit time, if it is known."),
  note: z.string().optional().describe(`The note that the author gave in the header \`${noteHeader}\`.`),
  operation: z
    .string()
    .optional()
    .describe(`The ID of the operation, from the header \`${operationHeader}\`.`),
  undoes: z
    .string()
    .optional()
    .describe("Present if the change is part of an undo. It is opaque, and says what was taken back."),
  isDirectoryImport: z
    .literal(true)
    .optional()
    .describe("Present if `metastore import --dir` has made the change."),
};

/** Returns the `stampFields` of a record. A record without a stamp may still have a commit time. */
export function jsonStampOf(
  { stamp, modRevision }: Pick<VersionedRecord, "stamp" | "modRevision">,
  { commitTimes }: Pick<MemberNode, "commitTimes">,
): JsonStamp {
  const timeMs = stamp?.timeMs || commitTimes.timeOf(modRevision);
  const time = timeMs ? new Date(timeMs) : undefined;
  if (stamp === undefined) return time ? { time: time.toISOString() } : {};
  const authorKind = authorKinds[stamp.authorKind - 1]!;
  return toJsonStamp({
    author: toUtf8(stamp.author),
    authorKind,
    time,
    note: toUtf8(stamp.note),
    operation: stamp.operation,
  });
}
