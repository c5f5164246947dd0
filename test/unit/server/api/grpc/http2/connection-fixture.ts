/** Helpers for the tests that drive an HTTP/2 connection frame by frame. */

import assert from "node:assert/strict";
import { setting } from "../../../../../../src/server/api/grpc/http2/frames.ts";
import { callOf, FramePeer, frameOf } from "../frame-peer.ts";

export const { initialWindowSize } = setting;
export const nothing = Buffer.alloc(0);
export const echoed = (stream: number, bytes = 5): string[] => [
  `HEADERS ${stream}`,
  `DATA ${stream} ${bytes}`,
  `HEADERS ${stream} END`,
];
export const unknownFrame = (): Buffer => frameOf(0x42, 0, 0, nothing);
export const timesOf = (count: number, frame: Buffer): Buffer => Buffer.alloc(count * frame.length, frame);

/** Returns a client that has sent the connection preface and its SETTINGS. */
export function opened(
  options: ConstructorParameters<typeof FramePeer>[0] = {},
  settings: Parameters<FramePeer["open"]>[0] = [],
): FramePeer {
  const peer = new FramePeer(options);
  peer.open(settings);
  return peer;
}

export function assertServes(peer: FramePeer, stream: number): void {
  assert.deepEqual(peer.send(callOf(stream, "Echo", nothing)), echoed(stream));
}
