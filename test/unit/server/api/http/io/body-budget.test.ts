import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { limits } from "../../../../../../src/lib/limits.ts";
import { BodyBudget } from "../../../../../../src/server/api/http/io/body-budget.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("BodyBudget (memory limit for HTTP bodies)", () => {
  it("aborts the oldest large upload when the limit is exceeded, unless it is the only upload in progress", () => {
    const bodies = new BodyBudget(1_000);
    const evicted: string[] = [];
    const begin = (name: string, bytes: number) => {
      const body = bodies.begin(5_000, () => evicted.push(name));
      body.add(Buffer.alloc(bytes, name));
      return body;
    };
    const small = begin("small", 10);
    const [first, second] = [begin("first", 400), begin("second", 400)];
    assert.deepEqual(evicted, []);
    const third = begin("third", 400);
    assert.deepEqual(evicted, ["first"]);
    first.add(Buffer.alloc(9));
    assert.equal(first.length, 0);
    second.end();
    small.add(Buffer.from("!"));
    assert.equal(String(small.end()), "smallsmall!");
    third.add(Buffer.alloc(4_000));
    assert.deepEqual(evicted, ["first"]);
    begin("fourth", 10);
    assert.deepEqual(evicted, ["first", "third"]);
  });

  it("tells the oldest holder of reserved memory to give it up when the reservations exceed the limit", () => {
    const bodies = new BodyBudget(1_000);
    const evicted: string[] = [];
    const hold = (name: string, bytes: number) => bodies.hold(bytes, () => evicted.push(name));
    const release = hold("taken", 600);
    release();
    hold("first", 600);
    assert.deepEqual(evicted, []);
    hold("second", 600);
    hold("small", 10);
    release();
    assert.deepEqual(evicted, ["first"]);
  });

  it("aborts stalled uploads when together they exceed the limit (httpUnfinishedBytesMax), so that a fast upload still succeeds", async () => {
    const fixture = await HttpFixture.start();
    const part = Buffer.alloc(1_500_000, "x");
    const count = Math.ceil((1.3 * limits.httpUnfinishedBytesMax) / part.length);
    const sockets: Socket[] = [];
    const responses: string[] = [];
    for (let i = 0; i < count; i++) {
      const socket = connect(fixture.port, "127.0.0.1");
      sockets.push(socket);
      socket.on("error", () => undefined).on("data", (response) => responses.push(String(response)));
      await once(socket, "connect");
      socket.write(`PUT /slow HTTP/1.1\r\nHost: x\r\nContent-Length: ${part.length + 1}\r\n\r\n`);
      await new Promise((resolve) => socket.write(part, resolve));
    }
    const quick = await fixture.call("PUT", "/quick", { body: part });
    while (responses.length === 0) await delay(10);
    for (const socket of sockets) socket.destroy();
    await fixture.stop();
    assert.equal(quick.status, 204);
    assert.ok(
      responses.length > 0 && responses.length < count / 2,
      `${responses.length} of ${count} uploads were evicted`,
    );
    for (const response of responses)
      assert.match(response, /^HTTP\/1.1 503 [\s\S]*too many request bodies are being uploaded/);
  });
});
