import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { limits } from "../../../../../../src/lib/limits.ts";
import { BodyBudget } from "../../../../../../src/server/api/http/io/body-budget.ts";
import { HttpWorld } from "../http-fixture.ts";

describe("HTTP bodies that have not arrived whole", () => {
  it("give way beyond their bytes: the oldest of the large ones, never a small one or one that is alone", () => {
    const bodies = new BodyBudget(1_000);
    const refused: string[] = [];
    const begin = (name: string, bytes: number) => {
      const body = bodies.begin(5_000, () => refused.push(name));
      body.add(Buffer.alloc(bytes, name));
      return body;
    };
    const small = begin("small", 10);
    const [first, second] = [begin("first", 400), begin("second", 400)];
    assert.deepEqual(refused, []);
    const third = begin("third", 400);
    assert.deepEqual(refused, ["first"]);
    first.add(Buffer.alloc(9));
    assert.equal(first.length, 0);
    second.end();
    small.add(Buffer.from("!"));
    assert.equal(String(small.end()), "smallsmall!");
    third.add(Buffer.alloc(4_000));
    assert.deepEqual(refused, ["first"]);
    begin("fourth", 10);
    assert.deepEqual(refused, ["first", "third"]);
  });

  it("count while they are held, and are told when they give way", () => {
    const bodies = new BodyBudget(1_000);
    const refused: string[] = [];
    const hold = (name: string, bytes: number) => bodies.hold(bytes, () => refused.push(name));
    const letGo = hold("taken", 600);
    letGo();
    hold("first", 600);
    assert.deepEqual(refused, []);
    hold("second", 600);
    hold("small", 10);
    letGo();
    assert.deepEqual(refused, ["first"]);
  });

  it("take httpUnfinishedBytesMax of all connections, and who sends quickly does not notice", async () => {
    const world = await HttpWorld.start();
    const part = Buffer.alloc(1_500_000, "x");
    const count = Math.ceil((1.3 * limits.httpUnfinishedBytesMax) / part.length);
    const sockets: Socket[] = [];
    const answers: string[] = [];
    for (let i = 0; i < count; i++) {
      const socket = connect(world.port, "127.0.0.1");
      sockets.push(socket);
      socket.on("error", () => undefined).on("data", (answer) => answers.push(String(answer)));
      await once(socket, "connect");
      socket.write(`PUT /slow HTTP/1.1\r\nHost: x\r\nContent-Length: ${part.length + 1}\r\n\r\n`);
      await new Promise((resolve) => socket.write(part, resolve));
    }
    const quick = await world.call("PUT", "/quick", { body: part });
    while (answers.length === 0) await delay(10);
    for (const socket of sockets) socket.destroy();
    await world.stop();
    assert.equal(quick.status, 204);
    assert.ok(answers.length > 0 && answers.length < count / 2, `${answers.length} of ${count} refused`);
    for (const answer of answers) assert.match(answer, /^HTTP\/1.1 503 [\s\S]*too many unfinished requests/);
  });
});
