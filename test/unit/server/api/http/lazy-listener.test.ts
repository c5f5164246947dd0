import assert from "node:assert/strict";
import type { IncomingMessage, ServerResponse } from "node:http";
import { setImmediate as settled } from "node:timers/promises";
import { createDeferred } from "../../../../../src/lib/async/deferred.ts";
import { lazyListener } from "../../../../../src/server/api/http/index.ts";

const request = {} as IncomingMessage;

function response(): ServerResponse & { wasDestroyed: boolean } {
  const fake = {
    wasDestroyed: false,
    destroy() {
      fake.wasDestroyed = true;
    },
  };
  return fake as unknown as ServerResponse & { wasDestroyed: boolean };
}

describe("A late listener", () => {
  it("is made once, by the first request, and serves all that waited in their order", async () => {
    const made = createDeferred<(req: IncomingMessage, res: ServerResponse) => void>();
    const served: object[] = [];
    let makings = 0;
    const { listener } = lazyListener(() => {
      makings++;
      return made.promise;
    });
    const responses = [response(), response(), response()];
    listener(request, responses[0]!);
    listener(request, responses[1]!);
    await settled();
    assert.equal(served.length, 0);
    made.resolve((_req, res) => served.push(res));
    await settled();
    listener(request, responses[2]!);
    assert.equal(makings, 1);
    assert.equal(served.length, 3);
    for (const [i, res] of responses.entries()) assert.ok(served[i] === res);
  });

  it("serves nobody who has gone while it was made", async () => {
    const served: object[] = [];
    const { listener } = lazyListener(async () => (_req, res) => served.push(res));
    const gone = Object.assign(response(), { destroyed: true });
    const there = response();
    listener(request, gone);
    listener(request, there);
    await settled();
    assert.ok(served.length === 1 && served[0] === there);
  });

  it("cuts off what waited for one that cannot be made", async () => {
    const { listener, load } = lazyListener(() => Promise.reject(new Error("no module")));
    const cut = response();
    listener(request, cut);
    await assert.rejects(load(), /no module/);
    await settled();
    assert.ok(cut.wasDestroyed);
  });

  it("is made for a later request when it could not be made for the first", async () => {
    const served: object[] = [];
    let makings = 0;
    const { listener } = lazyListener(async () => {
      if (++makings === 1) throw new Error("too many open files");
      return (_req, res) => served.push(res);
    });
    listener(request, response());
    await settled();
    const late = response();
    listener(request, late);
    await settled();
    assert.ok(served.length === 1 && served[0] === late);
  });
});
