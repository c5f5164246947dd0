import assert from "node:assert/strict";
import * as fc from "fast-check";
import {
  decodeWatchRequest,
  decodeWatchResponse,
  type Event,
  encodeEvent,
  encodeWatchRequest,
  encodeWatchResponse,
  spliceWatchEvents,
  type WatchResponse,
} from "../../../../src/codec/index.ts";
import { arbitraryMessage } from "../message-model.ts";

describe("The watch codec", () => {
  it("produces the same bytes from pre-encoded events as from the whole message", async () => {
    await fc.assert(
      fc.property(arbitraryMessage("etcdserverpb.WatchResponse"), (message) => {
        const response = message as unknown as WatchResponse;
        const whole = encodeWatchResponse(response);
        assert.ok(
          spliceWatchEvents({ ...response, events: [] }, response.events.map(encodeEvent)).equals(whole),
        );
        assert.deepEqual(decodeWatchResponse(whole), response);
      }),
    );
  });

  it("round-trips any int64 as a watch id", () => {
    for (const watchId of [2 ** 53 - 1, 2n ** 53n, 2n ** 63n - 1n, -(2n ** 63n)]) {
      const request = { case: "cancel", watchId } as const;
      assert.deepEqual(decodeWatchRequest(encodeWatchRequest(request)), request);
    }
  });

  it("reuses one encoded event in the responses for a thousand watchers", async () => {
    const samples = await fc.sample(arbitraryMessage("mvccpb.Event"), { numRuns: 1, seed: 7 });
    const event = samples[0] as unknown as Event;
    const encoded = encodeEvent(event);
    const fields = {
      header: undefined,
      created: false,
      canceled: false,
      compactRevision: 0,
      cancelReason: "",
      fragment: false,
    };
    const sent = Array.from({ length: 1_000 }, (_, watchId) =>
      spliceWatchEvents({ ...fields, watchId, events: [] }, [encoded]),
    );
    for (const [watchId, bytes] of sent.entries()) {
      assert.deepEqual(decodeWatchResponse(bytes), { ...fields, watchId, events: [event] });
    }
  });
});
