/**
 * Reads `metadata.deletionTimestamp` from a stored object, which is the only part of a Kubernetes value that undo decodes. The protobuf
 * envelope is described at https://kubernetes.io/docs/reference/using-api/api-concepts/#protobuf-encoding.
 */

const PROTOBUF_MAGIC = "k8s\0";
/** The numbers of the fields `Unknown.raw`, the object's `metadata` and `ObjectMeta.deletionTimestamp`. */
const FIELD_PATH = [2, 1, 9];
const VARINT = 0;
const LENGTH_DELIMITED = 2;

/** Returns undefined if the value is encrypted, or neither valid protobuf nor valid JSON. */
export function hasDeletionTimestamp(value: string): boolean | undefined {
  try {
    if (!value.startsWith(PROTOBUF_MAGIC))
      return typeof JSON.parse(value).metadata.deletionTimestamp === "string";
    let message: string | undefined = value.slice(PROTOBUF_MAGIC.length);
    for (const number of FIELD_PATH) message = fieldOf(message ?? "", number);
    return message !== undefined;
  } catch {
    return undefined;
  }
}

/** The messages on the path have only these two wire types. @throws Error if the message is not such a message. */
function fieldOf(message: string, number: number): string | undefined {
  let at = 0;
  const readVarint = (): number => {
    for (let value = 0, unit = 1; at < message.length; unit *= 0x80) {
      const byte = message.charCodeAt(at++);
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) return value;
    }
    throw new Error("a number is truncated");
  };
  while (at < message.length) {
    const [tag, length] = [readVarint(), readVarint()];
    if ((tag & 7) === VARINT) continue;
    at += length;
    if ((tag & 7) !== LENGTH_DELIMITED || !(at <= message.length)) throw new Error("a field is invalid");
    if (tag >>> 3 === number) return message.slice(at - length, at);
  }
  return undefined;
}
