import assert from "node:assert/strict";
import type { IncomingMessage, ServerResponse } from "node:http";
import { setImmediate as settled } from "node:timers/promises";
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

describe("An HTTP request listener that is created on demand", () => {
  it("is created once, on the first request, and then serves the waiting requests in order", async () => {
    const created = Promise.withResolvers<(req: IncomingMessage, res: ServerResponse) => void>();
    const served: object[] = [];
    let attempts = 0;
    const listener = lazyListener(() => {
      attempts++;
      return created.promise;
    });
    const responses = [response(), response(), response()];
    listener(request, responses[0]!);
    listener(request, responses[1]!);
    await settled();
    assert.equal(served.length, 0);
    created.resolve((_req, res) => served.push(res));
    await settled();
    listener(request, responses[2]!);
    assert.equal(attempts, 1);
    assert.equal(served.length, 3);
    for (const [i, res] of responses.entries()) assert.ok(served[i] === res);
  });

  it("skips requests whose client disconnected while the listener was being created", async () => {
    const served: object[] = [];
    const listener = lazyListener(async () => (_req, res) => served.push(res));
    const gone = Object.assign(response(), { destroyed: true });
    const connected = response();
    listener(request, gone);
    listener(request, connected);
    await settled();
    assert.ok(served.length === 1 && served[0] === connected);
  });

  it("closes waiting connections if the listener cannot be created", async () => {
    const listener = lazyListener(() => Promise.reject(new Error("no module")));
    const cut = response();
    listener(request, cut);
    await settled();
    assert.ok(cut.wasDestroyed);
  });

  it("retries on a later request after creating the listener has failed", async () => {
    const served: object[] = [];
    let attempts = 0;
    const listener = lazyListener(async () => {
      if (++attempts === 1) throw new Error("too many open files");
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
