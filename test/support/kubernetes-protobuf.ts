/** Builds values in Kubernetes' storage format with protobufjs, so that tests do not depend on the code that reads them. */

import protobuf from "protobufjs";
import { type ByteString, fromBytes } from "../../src/lib/bytes.ts";

type Value = string | number | Message;
/** The fields of a message by number. An array is a repeated field. */
type Message = { readonly [number: number]: Value | Value[] };

function bytesOf(message: Message): Uint8Array {
  const writer = protobuf.Writer.create();
  for (const [number, values] of Object.entries(message))
    for (const value of [values].flat() as Value[]) {
      if (typeof value === "number") writer.uint32(Number(number) * 8).int64(value);
      else
        writer
          .uint32(Number(number) * 8 + 2)
          .bytes(typeof value === "string" ? Buffer.from(value) : bytesOf(value));
    }
  return writer.finish();
}

export const encoded = (message: Message): ByteString => fromBytes(bytesOf(message));

export const stored = (apiVersion: string, kind: string, object: Message) =>
  `k8s\0${encoded({ 1: { 1: apiVersion, 2: kind }, 2: object })}` as ByteString;

const entriesOf = (map: Record<string, string>) =>
  Object.entries(map).map(([key, value]) => ({ 1: key, 2: value }));

/** Returns the ConfigMap or the Secret `db` in the namespace `shop`. */
export const storedData = (kind: "ConfigMap" | "Secret", data: Record<string, string>, annotations = {}) =>
  stored("v1", kind, {
    1: { 1: "db", 3: "shop", 5: `uid-of-${kind}`, 12: entriesOf(annotations) },
    2: entriesOf(data),
  });
