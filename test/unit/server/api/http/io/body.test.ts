import assert from "node:assert/strict";
import { once } from "node:events";
import { IncomingMessage, ServerResponse } from "node:http";
import { Socket } from "node:net";
import { setImmediate } from "node:timers/promises";
import { HttpError } from "../../../../../../src/server/api/http/errors.ts";
import {
  declaredLength,
  readBody,
  readBodyForParsing,
} from "../../../../../../src/server/api/http/io/body.ts";
import { createMemory } from "../../../../../support/client-memory.ts";

const memory = createMemory();

const sockets: Socket[] = [];
after(() => {
  for (const socket of sockets) socket.destroy();
});

function exchange(headers: Record<string, string> = {}): { req: IncomingMessage; res: ServerResponse } {
  const req = new IncomingMessage(new Socket());
  sockets.push(req.socket);
  req.headers = headers;
  return { req, res: new ServerResponse(req) };
}

const hasStatus =
  (status: number) =>
  (error: unknown): boolean =>
    error instanceof HttpError && error.status === status;

describe("Reading the body of an HTTP request", () => {
  it("returns the whole body if it arrives in several chunks", async () => {
    const { req, res } = exchange();
    const body = readBody(req, res, 10, memory);
    req.push("abc");
    req.push("def");
    req.push(null);
    assert.equal((await body).toString(), "abcdef");
  });

  it("rejects a body whose declared length exceeds the limit, without reading it", async () => {
    const { req, res } = exchange({ "content-length": "11" });
    await assert.rejects(readBody(req, res, 10, memory), hasStatus(413));
    assert.equal(res.getHeader("Connection"), "close");
  });

  it("rejects a body without a declared length as soon as it exceeds the limit", async () => {
    const { req, res } = exchange();
    const body = readBody(req, res, 5, memory);
    req.push("abc");
    req.push("def");
    await assert.rejects(body, hasStatus(413));
  });

  it("rejects an oversized body with 413 even if a response has already been sent", async () => {
    const { req, res } = exchange();
    const body = readBody(req, res, 5, memory);
    res.writeHead(504).end();
    req.push("abcdef");
    await assert.rejects(body, hasStatus(413));
  });

  it("fails with status 499 (client closed request) if the connection closes or fails before the body is complete", async () => {
    const gone = exchange();
    const body = readBody(gone.req, gone.res, 10, memory);
    gone.req.push("abc");
    gone.req.destroy();
    await assert.rejects(body, hasStatus(499));
    const broken = exchange();
    const second = readBody(broken.req, broken.res, 10, memory);
    broken.req.destroy(new Error("ECONNRESET"));
    await assert.rejects(second, hasStatus(499));
  });

  it("fails with status 499 if the connection has closed before the read begins", async () => {
    const { req, res } = exchange();
    await once(req.destroy(), "close");
    await assert.rejects(readBody(req, res, 10, memory), hasStatus(499));
  }).timeout(2_000);
});

describe("Reading a body that will be parsed", () => {
  function upload(length: number): Promise<Buffer> {
    const { req, res } = exchange();
    const body = readBodyForParsing(req, res, length, memory);
    req.push(Buffer.alloc(length));
    req.push(null);
    return body;
  }

  it("returns small bodies immediately, and one large body per event-loop iteration", async () => {
    const returned: number[] = [];
    const uploads = [100_000, 100_001, 100_002, 100_003, 10].map(async (length) => {
      returned.push((await upload(length)).length);
    });
    await setImmediate();
    assert.ok(returned.includes(10) && returned.length <= 2, `returned ${returned}`);
    await Promise.all(uploads);
    assert.deepEqual(returned, [10, 100_000, 100_001, 100_002, 100_003]);
  });
});

describe("declaredLength", () => {
  it("returns the Content-Length of a request, or 0 if the header is missing", () => {
    assert.equal(declaredLength(exchange().req), 0);
    assert.equal(declaredLength(exchange({ "content-length": "7" }).req), 7);
  });
});
