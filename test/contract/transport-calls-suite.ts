/** The part of the `Transport` contract that concerns calls: unary calls, streams and the observer. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as delay } from "node:timers/promises";
import { Metadata, type ServiceError, status } from "@grpc/grpc-js";
import { grpcCode, RequestError, StatusError } from "../../src/lib/errors.ts";
import { limits } from "../../src/lib/limits.ts";
import type {
  CallContext,
  DuplexStream,
  MethodHandler,
  ServerStream,
  TransportFactory,
} from "../../src/server/api/transport/transport.ts";
import { Pending } from "../../src/server/util/pending.ts";
import { createMemory } from "../support/client-memory.ts";
import { until } from "../support/harness/polling.ts";
import {
  call,
  collect,
  duplex,
  echo,
  failure,
  grpcHeaders,
  MESSAGE_BYTES_MAX,
  rawCall,
  same,
  setUpTransports,
} from "./transport-fixture.ts";

/** Defines the tests of calls for one implementation. */
export function describeCalls(create: TransportFactory): void {
  const { start, rawSession } = setUpTransports(create);

  describe("gRPC transport, serving unary calls", () => {
    it("sends the handler's result, whether the handler returns it synchronously or asynchronously", async () => {
      const { client } = await start({
        "/t.T/Pending": {
          kind: "unary",
          handle: (request) => {
            const pending = new Pending<Buffer>();
            setImmediate(() => pending.resolve(request));
            return pending.map((bytes) => Buffer.concat([bytes, Buffer.from("?")]));
          },
        },
        "/t.T/Now": { kind: "unary", handle: (request) => Buffer.concat([request, Buffer.from("!")]) },
        "/t.T/Later": { kind: "unary", handle: async (request) => Buffer.from(request).reverse() },
      });
      assert.equal((await call(client, "/t.T/Now", Buffer.from("abc"))).toString(), "abc!");
      assert.equal((await call(client, "/t.T/Later", Buffer.from("abc"))).toString(), "cba");
      assert.equal((await call(client, "/t.T/Now", Buffer.alloc(0))).toString(), "!");
      assert.equal((await call(client, "/t.T/Pending", Buffer.from("abc"))).toString(), "abc?");
    });

    it("accepts a message of the maximum size even if it exceeds the usual memory for requests", async () => {
      const messageBytesMax = 16_777_216;
      const memory = createMemory(undefined, { bytesMax: limits.clientBytesMin, messageBytesMax });
      const size: MethodHandler = { kind: "unary", handle: ({ length }) => Buffer.from(String(length)) };
      const { client } = await start({ "/t.T/Size": size }, { messageBytesMax, memory });
      const response = await call(client, "/t.T/Size", Buffer.alloc(messageBytesMax));
      assert.equal(response.toString(), String(messageBytesMax));
    });

    it("matches responses to requests among a thousand concurrent calls", async () => {
      const { client } = await start({
        "/t.T/Echo": {
          kind: "unary",
          handle: async (request) => {
            await delay(request.readUInt16BE(0) % 5);
            return request;
          },
        },
      });
      const responses = await Promise.all(
        Array.from({ length: 1_000 }, (_, i) => {
          const request = Buffer.alloc(2);
          request.writeUInt16BE(i);
          return call(client, "/t.T/Echo", request);
        }),
      );
      assert.deepEqual(
        responses.map((reply) => reply.readUInt16BE(0)),
        Array.from({ length: 1_000 }, (_, i) => i),
      );
    });

    it("converts a handler's synchronous or asynchronous error to a gRPC status code and message", async () => {
      const { client } = await start({
        "/t.T/Abandoned": {
          kind: "unary",
          handle: () => {
            const pending = new Pending<Buffer>();
            setImmediate(() => pending.reject(new RequestError("noSpace")));
            return pending;
          },
        },
        "/t.T/Row": {
          kind: "unary",
          handle: () => {
            throw new RequestError("compacted");
          },
        },
        "/t.T/Status": {
          kind: "unary",
          handle: async () => {
            throw new StatusError(grpcCode.unimplemented, "not served: 100% sure, ü");
          },
        },
        "/t.T/Unforeseen": {
          kind: "unary",
          handle: async () => {
            throw Object.assign(new Error("first line\n    at secret (file.ts:1)"), { code: "EIO" });
          },
        },
      });
      const compacted = await failure(client, "/t.T/Row");
      assert.equal(compacted.code, status.OUT_OF_RANGE);
      assert.equal(compacted.details, "etcdserver: mvcc: required revision has been compacted");
      const abandoned = await failure(client, "/t.T/Abandoned");
      assert.equal(abandoned.code, status.RESOURCE_EXHAUSTED);
      assert.equal(abandoned.details, "etcdserver: mvcc: database space exceeded");
      const other = await failure(client, "/t.T/Status");
      assert.equal(other.code, status.UNIMPLEMENTED);
      assert.equal(other.details, "not served: 100% sure, ü");
      const unforeseen = await failure(client, "/t.T/Unforeseen");
      assert.equal(unforeseen.code, status.UNKNOWN);
      assert.equal(unforeseen.details, "first line");
    });

    it("rejects a message whose declared length exceeds the limit, with grpc-go's error text", async () => {
      const { client, port } = await start({ "/t.T/Echo": echo });
      assert.equal(
        (await call(client, "/t.T/Echo", Buffer.alloc(MESSAGE_BYTES_MAX))).length,
        MESSAGE_BYTES_MAX,
      );
      const error = await failure(client, "/t.T/Echo", Buffer.alloc(MESSAGE_BYTES_MAX + 1));
      assert.equal(error.code, status.RESOURCE_EXHAUSTED);
      assert.match(
        error.details,
        new RegExp(
          `grpc: received message larger than max \\(${MESSAGE_BYTES_MAX + 1} vs\\. ${MESSAGE_BYTES_MAX}\\)`,
        ),
      );
      // This prefix declares a message of 4 GiB that is never sent.
      const trailers = await rawCall(rawSession(port), "/t.T/Echo", Buffer.from([0, 255, 255, 255, 255]));
      assert.equal(trailers["grpc-status"], "8");
    });

    it("names the unknown service or the unknown method in an UNIMPLEMENTED error", async () => {
      const { client } = await start({ "/t.T/Echo": echo });
      const service = await failure(client, "/no.Such/Echo");
      assert.equal(service.code, status.UNIMPLEMENTED);
      assert.equal(service.details, "unknown service no.Such");
      const method = await failure(client, "/t.T/Other");
      assert.equal(method.code, status.UNIMPLEMENTED);
      assert.equal(method.details, "unknown method Other for service t.T");
    });

    it('responds with "unexpected EOF" to a call without a message', async () => {
      const { port } = await start({ "/t.T/Echo": echo });
      const trailers = await rawCall(rawSession(port), "/t.T/Echo", undefined);
      assert.equal(trailers["grpc-status"], "13");
      assert.equal(decodeURI(String(trailers["grpc-message"])), "unexpected EOF");
    });

    it("ends a call at its deadline and notifies the handler", async () => {
      let seen: CallContext | undefined;
      const cancelled = Promise.withResolvers<void>();
      const { client } = await start({
        "/t.T/Never": {
          kind: "unary",
          handle: (_request, context) => {
            seen = context;
            context.onCancel(() => cancelled.resolve());
            return new Promise<Buffer>(() => {});
          },
        },
      });
      const error = await failure(client, "/t.T/Never", Buffer.alloc(0), { deadline: Date.now() + 500 });
      assert.equal(error.code, status.DEADLINE_EXCEEDED);
      await cancelled.promise;
      assert.equal(seen?.isCancelled, true);
      assert.ok(seen.timeoutMs !== undefined && seen.timeoutMs > 0 && seen.timeoutMs <= 500);
    });

    it("does not time out a call whose deadline is years away", async () => {
      const { port } = await start({
        "/t.T/Slow": { kind: "unary", handle: () => delay(20).then(() => Buffer.from("ok")) },
      });
      const session = rawSession(port);
      for (const timeout of ["99999999H", "2592000S", "99999999S"]) {
        const trailers = await rawCall(session, "/t.T/Slow", Buffer.from([0, 0, 0, 0, 0]), {
          "grpc-timeout": timeout,
        });
        assert.equal(trailers["grpc-status"], "0", timeout);
      }
    });

    it("notifies the handler when the client cancels the call or disconnects", async () => {
      const contexts: CallContext[] = [];
      const { client, port } = await start({
        "/t.T/Never": {
          kind: "unary",
          handle: (_request, context) => {
            contexts.push(context);
            return new Promise<Buffer>(() => {});
          },
        },
      });
      const pending = client.makeUnaryRequest("/t.T/Never", same, same, Buffer.alloc(0), () => {});
      await until(() => contexts.length === 1);
      pending.cancel();
      await until(() => contexts[0]?.isCancelled === true);

      const session = rawSession(port);
      const stream = session.request(grpcHeaders("/t.T/Never"));
      stream.on("error", () => {});
      stream.write(Buffer.from([0, 0, 0, 0, 0]));
      await until(() => contexts.length === 2);
      session.destroy();
      await until(() => contexts[1]?.isCancelled === true);
      let isNotified = false;
      contexts[1]?.onCancel(() => {
        isNotified = true;
      });
      assert.ok(isNotified, "a listener added after the cancellation must be called immediately");
    });

    it("passes the client's address and the non-binary metadata, with lower-case names, to the handler", async () => {
      let context: CallContext | undefined;
      const { client } = await start({
        "/t.T/Echo": {
          kind: "unary",
          handle: (request, given) => {
            context = given;
            return request;
          },
        },
      });
      const metadata = new Metadata();
      metadata.set("HasLeader", "true");
      metadata.set("trace-bin", Buffer.from([1, 2, 3]));
      await call(client, "/t.T/Echo", Buffer.alloc(0), metadata);
      assert.ok(context);
      assert.equal(context.metadata.get("hasleader"), "true");
      assert.equal(context.metadata.get("trace-bin"), undefined);
      assert.equal(context.metadata.has(":path"), false);
      assert.equal(context.metadata.get("__proto__"), undefined);
      assert.ok([...context.metadata.keys()].includes("user-agent"));
      assert.equal(context.metadata.size, [...context.metadata].length);
      assert.ok([...context.metadata.values()].includes("true"));
      const keys: string[] = [];
      context.metadata.forEach((_value, key) => {
        keys.push(key);
      });
      assert.deepEqual(keys, [...context.metadata.keys()]);
      assert.equal(context.timeoutMs, undefined);
      assert.match(context.peer, /^127\.0\.0\.1:\d+$/);
    });

    it("passes non-ASCII metadata to the handler unchanged", async () => {
      let value: string | undefined;
      const { port } = await start({
        "/t.T/Echo": {
          kind: "unary",
          handle: (request, context) => {
            value = context.metadata.get("client-api-version");
            return request;
          },
        },
      });
      const trailers = await rawCall(rawSession(port), "/t.T/Echo", Buffer.from([0, 0, 0, 0, 0]), {
        "client-api-version": "\xff\xfe",
      });
      assert.equal(trailers["grpc-status"], "0");
      assert.equal(value, "\xff\xfe");
    });
  });

  describe("gRPC transport, serving streaming calls", () => {
    it("serves a server stream and ends it with OK or an error", async () => {
      const { client } = await start({
        "/t.T/Count": {
          kind: "serverStream",
          handle: (request, stream) => {
            for (let i = 0; i < request.length; i++) stream.send(Buffer.from([i]));
            if (request.length === 3) stream.end();
            else stream.end(new RequestError("corrupt"));
          },
        },
      });
      assert.deepEqual(await collect(client, "/t.T/Count", Buffer.alloc(3)), {
        messages: [[0], [1], [2]],
        code: status.OK,
        details: "",
      });
      assert.deepEqual(await collect(client, "/t.T/Count", Buffer.alloc(2)), {
        messages: [[0], [1]],
        code: status.DATA_LOSS,
        details: "etcdserver: corrupt cluster",
      });
    });

    it("echoes a bidirectional stream in order and keeps sending after the client half-closes", async () => {
      const { client } = await start({
        "/t.T/Chat": duplex((stream) => {
          stream.onMessage((message) => stream.send(message));
          stream.onHalfClose(() => {
            setTimeout(() => {
              stream.send(Buffer.from("after"));
              stream.end();
            }, 20);
          });
        }),
      });
      const chat = client.makeBidiStreamRequest("/t.T/Chat", same, same);
      const got: string[] = [];
      chat.on("data", (message: Buffer) => got.push(message.toString()));
      for (let i = 0; i < 500; i++) chat.write(Buffer.from(String(i)));
      chat.end();
      await once(chat, "status");
      assert.deepEqual(got, [...Array.from({ length: 500 }, (_, i) => String(i)), "after"]);
    });

    it("delivers none of thousands of tiny messages while paused, and all of them after resuming", async () => {
      let count = 0;
      let stream: DuplexStream | undefined;
      const { port } = await start({
        "/t.T/Chat": duplex((opened) => {
          stream = opened;
          opened.pause();
          opened.onMessage(() => {
            count++;
          });
        }),
      });
      const request = rawSession(port).request(grpcHeaders("/t.T/Chat"));
      request.on("error", () => {});
      request.write(Buffer.alloc(5 * 20_000));
      await until(() => stream !== undefined);
      await delay(50);
      assert.equal(count, 0);
      stream?.resume();
      await until(() => count === 20_000);
    });

    it("applies flow control to a flooding client while the stream is paused", async () => {
      let received = 0;
      const { port } = await start({
        "/t.T/Chat": duplex((stream) => {
          stream.pause();
          stream.onMessage((message) => {
            received += message.length;
          });
        }),
      });
      const request = rawSession(port).request(grpcHeaders("/t.T/Chat"));
      request.on("error", () => {});
      const frame = Buffer.alloc(5 + 1_000);
      frame.writeUInt32BE(1_000, 1);
      let isBlocked = false;
      for (let i = 0; i < 20_000 && !isBlocked; i++) {
        isBlocked = request.writableLength > 2_000_000;
        request.write(frame);
        if (i % 500 === 0) await delay(1);
      }
      assert.ok(isBlocked, "the client's writes must be blocked");
      assert.equal(received, 0);
    });

    it("tells the handler when the send buffer is full, and again when the client has drained it", async () => {
      let stream: ServerStream | undefined;
      let drains = 0;
      const { port } = await start({
        "/t.T/Pour": {
          kind: "serverStream",
          handle: (_request, opened) => {
            stream = opened;
            opened.onDrain(() => {
              drains++;
            });
          },
        },
      });
      const request = rawSession(port).request(grpcHeaders("/t.T/Pour"));
      request.on("error", () => {});
      request.end(Buffer.from([0, 0, 0, 0, 0]));
      await until(() => stream !== undefined);
      assert.ok(stream);
      let sent = 0;
      while (stream.send(Buffer.alloc(10_000)) && sent < 100) sent++;
      assert.ok(sent < 100);
      assert.ok(stream.queuedBytes > 0 && stream.queuedMessages > 0);
      for (let i = 0; i < 20; i++) stream.send(Buffer.alloc(10_000));
      await delay(50);
      assert.equal(drains, 0);
      request.resume();
      await until(() => drains === 1);
      await until(() => stream?.queuedBytes === 0 && stream.queuedMessages === 0);
    });

    it("ends a stream with the error that its handler, its onMessage callback or its onHalfClose callback throws", async () => {
      const fail = (): never => {
        throw new RequestError("leaseNotFound");
      };
      const { client } = await start({
        "/t.T/AtOpen": duplex(fail),
        "/t.T/AtMessage": duplex((stream) => stream.onMessage(fail)),
        "/t.T/AtHalfClose": duplex((stream) => stream.onHalfClose(fail)),
        "/t.T/AtRequest": { kind: "serverStream", handle: fail },
      });
      for (const path of ["/t.T/AtOpen", "/t.T/AtMessage", "/t.T/AtHalfClose"]) {
        const chat = client.makeBidiStreamRequest(path, same, same);
        const failed = once(chat, "error") as Promise<[ServiceError]>;
        chat.write(Buffer.from("x"));
        chat.end();
        const [error] = await failed;
        assert.equal(error.code, status.NOT_FOUND, path);
      }
      const reply = await collect(client, "/t.T/AtRequest", Buffer.alloc(0));
      assert.equal(reply.details, "etcdserver: requested lease not found");
    });

    it("rejects a server-streaming call that has no request message or more than one", async () => {
      const { port } = await start({ "/t.T/Pour": { kind: "serverStream", handle: () => {} } });
      const none = await rawCall(rawSession(port), "/t.T/Pour", undefined);
      assert.equal(decodeURI(String(none["grpc-message"])), "unexpected EOF");
      const two = await rawCall(rawSession(port), "/t.T/Pour", Buffer.alloc(10));
      assert.equal(two["grpc-status"], "13");
    });

    it("cancels the handler of a server-streaming call if the client sends a second request message", async () => {
      let isNotified = false;
      const { port } = await start({
        "/t.T/Pour": {
          kind: "serverStream",
          handle: (_request, stream) => {
            stream.context.onCancel(() => {
              isNotified = true;
            });
          },
        },
      });
      await rawCall(rawSession(port), "/t.T/Pour", Buffer.alloc(10));
      assert.ok(isNotified);
    });

    it("runs the cancel listeners of a cancelled stream and rejects further sends", async () => {
      let stream: DuplexStream | undefined;
      let isNotified = false;
      const { client } = await start({
        "/t.T/Chat": duplex((opened) => {
          stream = opened;
          opened.context.onCancel(() => {
            isNotified = true;
          });
        }),
      });
      const chat = client.makeBidiStreamRequest("/t.T/Chat", same, same);
      chat.on("error", () => {});
      await until(() => stream !== undefined);
      chat.cancel();
      await until(() => isNotified);
      assert.equal(stream?.send(Buffer.from("x")), false);
      stream.end(new RequestError("watchCanceled"));
    });

    it("does not report a cancellation when the handler ends the call", async () => {
      let isNotified = false;
      const { client } = await start({
        "/t.T/Chat": duplex((stream) => {
          stream.context.onCancel(() => {
            isNotified = true;
          });
          stream.end(new RequestError("noLeader"));
        }),
      });
      const chat = client.makeBidiStreamRequest("/t.T/Chat", same, same);
      const [error] = (await once(chat, "error")) as [ServiceError];
      assert.equal(error.details, "etcdserver: no leader");
      assert.equal(error.code, status.UNAVAILABLE);
      await delay(20);
      assert.equal(isNotified, false);
    });
  });

  describe("The gRPC transport's call observer (for metrics)", () => {
    it("is notified when a call starts, when it receives or sends a message, and when it ends", async () => {
      const lines: string[] = [];
      const { client } = await start(
        {
          "/t.T/Echo": echo,
          "/t.T/Fail": { kind: "unary", handle: () => Promise.reject(new RequestError("emptyKey")) },
          "/t.T/Never": { kind: "unary", handle: () => new Promise<Buffer>(() => {}) },
        },
        {
          observer: {
            started: (path) => lines.push(`started ${path}`),
            handled: (path, code, ms) => {
              assert.ok(ms >= 0 && ms < 10_000);
              lines.push(`handled ${path} ${code}`);
            },
            received: (path, bytes) => lines.push(`received ${path} ${bytes}`),
            sent: (path, bytes) => lines.push(`sent ${path} ${bytes}`),
          },
        },
      );
      await call(client, "/t.T/Echo", Buffer.alloc(7));
      await failure(client, "/t.T/Fail");
      await failure(client, "/t.T/Echo", Buffer.alloc(MESSAGE_BYTES_MAX + 1));
      await failure(client, "/no.Such/Thing");
      const pending = client.makeUnaryRequest("/t.T/Never", same, same, Buffer.alloc(0), () => {});
      await until(() => lines.includes("received /t.T/Never 0"));
      pending.cancel();
      await until(() => lines.some((line) => line.startsWith("handled /t.T/Never")));
      assert.deepEqual(lines, [
        "started /t.T/Echo",
        "received /t.T/Echo 7",
        "sent /t.T/Echo 7",
        "handled /t.T/Echo 0",
        "started /t.T/Fail",
        "received /t.T/Fail 0",
        "handled /t.T/Fail 3",
        "started /t.T/Echo",
        "handled /t.T/Echo 8",
        "started /t.T/Never",
        "received /t.T/Never 0",
        "handled /t.T/Never 1",
      ]);
    });
  });
}
