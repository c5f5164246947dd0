/**
 * Decodes the values that kube-apiserver stores. Undo reads the result to decide and to display, and always writes the original
 * bytes. The protobuf envelope is described at https://kubernetes.io/docs/reference/using-api/api-concepts/#protobuf-encoding.
 */

import type { ByteString } from "../lib/text/byte-string.ts";
import { parseCbor } from "./cbor.ts";
import { type EncryptionKey, encryptionKeyOf } from "./encryption.ts";
import { CBOR_START, hasField } from "./key.ts";
import {
  asText,
  decodeMessage,
  isJsonObject,
  type Json,
  type JsonObject,
  type MessageSchema,
  parseJson,
  type Schemas,
} from "./message.ts";
import { asBytes, DamagedValueError, fieldOf, withFieldLimit } from "./wire.ts";

/** The bytes before the envelope, whose field 1 has the API version and the kind, and whose field 2 has the object. */
export const PROTOBUF_MAGIC = "k8s\0";
const OBJECT_START = /^(?:k8s\0|k8s:enc:|\{"(?:apiVersion|kind)":)/;
/** By convention, every kind has its metadata in field 1. That includes the kinds of OpenShift and of later releases. */
const UNKNOWN_KIND: MessageSchema = { 1: ["metadata", "meta.v1.ObjectMeta"] };
const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";

export type ObjectMetadata = JsonObject & {
  readonly name?: string;
  readonly namespace?: string;
  readonly uid?: string;
  readonly deletionTimestamp?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly finalizers?: readonly string[];
  readonly ownerReferences?: readonly {
    readonly apiVersion: string;
    readonly kind: string;
    readonly name: string;
    readonly uid: string;
    readonly controller?: boolean;
  }[];
};

/** An object as `kubectl get -o json` shows it. */
export type ApiObject = JsonObject & {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: ObjectMetadata;
};

export type StoredValue =
  | { readonly kind: "object"; readonly object: ApiObject }
  | ({ readonly kind: "encrypted" } & EncryptionKey)
  /** A value that starts like an object, but cannot be decoded. */
  | { readonly kind: "damaged"; readonly reason: string }
  /** A value of another program. */
  | { readonly kind: "foreign" };

export interface Decoder {
  /** Accepts any bytes, and never throws. */
  decode(value: ByteString): StoredValue;
}

let table: typeof import("./schema.generated.ts") | undefined;

/** Loads the table of Kubernetes' messages. Use {@link mayBeObject} to avoid that for other programs' values. */
export async function loadDecoder(): Promise<Decoder> {
  table ??= await import("./schema.generated.ts");
  const { packages, messages } = table;
  return { decode: (value) => withFieldLimit(() => decode(value, packages, messages)) };
}

/** Returns false if a value is certainly foreign. This needs no table. */
export function mayBeObject(value: string): boolean {
  // The fields of a custom resource are sorted, so another one can precede `apiVersion`.
  return OBJECT_START.test(value) || hasField(value, "apiVersion");
}

/** Returns the kind of an object without loading the table, or undefined if the value is not readable. */
export function kindOf(value: ByteString): string | undefined {
  const stored = withFieldLimit(() => decode(value, new Map(), new Map()));
  return stored.kind === "object" && /^[\w-]+$/.test(stored.object.kind) ? stored.object.kind : undefined;
}

function decode(value: ByteString, packages: ReadonlyMap<string, string>, messages: Schemas): StoredValue {
  if (!mayBeObject(value)) return { kind: "foreign" };
  const key = encryptionKeyOf(value);
  if (key !== undefined) return { kind: "encrypted", ...key };
  const isCbor = value.startsWith(CBOR_START);
  try {
    if (isCbor || value.startsWith("{")) {
      const object = isCbor ? parseCbor(value) : parseJson(value);
      return isApiObject(object) ? { kind: "object", object } : { kind: "foreign" };
    }
    if (!value.startsWith(PROTOBUF_MAGIC)) throw new DamagedValueError("its encryption header is invalid");
    const envelope = value.slice(PROTOBUF_MAGIC.length) as ByteString;
    const [apiVersion, kind] = [1, 2].map((number) => asText(fieldOf(asBytes(fieldOf(envelope, 1)), number)));
    const schema = messages.get(`${packages.get(apiVersion ?? "")}.${kind}`) ?? UNKNOWN_KIND;
    const object = { apiVersion, kind, ...decodeMessage(messages, schema, asBytes(fieldOf(envelope, 2))) };
    if (!isApiObject(object)) throw new DamagedValueError("its API version, kind or metadata is missing");
    return { kind: "object", object };
  } catch (error) {
    if (!(error instanceof DamagedValueError)) throw error;
    return isCbor || OBJECT_START.test(value)
      ? { kind: "damaged", reason: error.message }
      : { kind: "foreign" };
  }
}

function isApiObject(json: Json): json is ApiObject {
  if (!isJsonObject(json) || !isJsonObject(json.metadata)) return false;
  const { name, namespace, uid, deletionTimestamp, labels, annotations, finalizers, ownerReferences } =
    json.metadata;
  const areTexts = (values: readonly unknown[]) => values.every((text) => typeof (text ?? "") === "string");
  const owners = ownerReferences ?? [];
  return (
    [json.apiVersion, json.kind].every((text) => typeof text === "string" && text !== "") &&
    areTexts([name, namespace, uid, deletionTimestamp]) &&
    [labels, annotations].every((map) => isJsonObject(map ?? {})) &&
    Array.isArray(finalizers ?? []) &&
    [labels, annotations, finalizers].every((texts) => areTexts(Object.values(texts ?? {}))) &&
    Array.isArray(owners) &&
    owners.every(
      (owner) =>
        isJsonObject(owner) &&
        typeof owner.uid === "string" &&
        areTexts([owner.apiVersion, owner.kind, owner.name]),
    )
  );
}

/** Returns an object without its status, and without the metadata that only records that other fields were written. */
export function withoutStatus({ status, ...object }: ApiObject): ApiObject {
  const { managedFields, resourceVersion, generation, annotations, ...metadata } = object.metadata;
  const { [LAST_APPLIED]: lastApplied, ...kept } = annotations ?? {};
  return { ...object, metadata: { ...metadata, ...(Object.keys(kept).length > 0 && { annotations: kept }) } };
}
