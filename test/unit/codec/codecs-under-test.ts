import assert from "node:assert/strict";
import * as codec from "../../../src/codec/index.ts";
import { messageSpecs } from "./etcd-api-spec.ts";

/** A codec with its message type erased, so that tests can iterate over all codecs. */
export interface CodecUnderTest {
  encode(message: object): Buffer;
  decode(bytes: Uint8Array): object;
}

/** The messages that no RPC uses, and the one with a map, which health-codec.test.ts covers. */
const untested = /LeaseCheckpoint|DowngradeVersionTest|authpb\.(User|Role)$|HealthListResponse/;

function codecOf(fullName: string): CodecUnderTest {
  const name = fullName.replace(/^.*\./, "").replace("KV", "Kv");
  const [encode, decode] = ["encode", "decode"].map((verb) => Reflect.get(codec, verb + name));
  assert.ok(encode !== undefined && decode !== undefined, `${fullName} has no codec`);
  return { encode, decode };
}

/** The codecs of etcd's API, by the full name of their message. A codec that several messages share is listed once. */
export const codecsUnderTest: Readonly<Record<string, CodecUnderTest>> = Object.fromEntries(
  [...messageSpecs.keys()]
    .filter((name) => !untested.test(name))
    .map((name) => [name, codecOf(name)] as const)
    .filter(([, { encode }], at, all) => all.findIndex(([, other]) => other.encode === encode) === at),
);
