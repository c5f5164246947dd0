/** Tests the S3 store against scripted responses. test/compatibility/s3 tests it against a real server. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { join } from "node:path";
import { Readable } from "node:stream";
import { collect, type ObjectStore, openStore } from "../../../../../src/cli/archive/store/index.ts";
import { S3_IDLE_TIMEOUT_MS } from "../../../../../src/cli/archive/store/s3-settings.ts";
import { S3_PART_BYTES } from "../../../../../src/cli/archive/store/s3-store.ts";
import { keysIn } from "../../../../support/archive/store-contract.ts";
import { settleIo, until } from "../../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";
import { repositoryRoot } from "../../../../support/harness/programs.ts";
import { TestClock } from "../../../../support/harness/test-clock.ts";

type Responder = (response: ServerResponse) => unknown;

const reply =
  (status: number, body = "", headers: Record<string, string> = { etag: '"1"' }): Responder =>
  (response) =>
    response.writeHead(status, headers).end(body);
const failure = (status: number, code: string): Responder =>
  reply(status, `<Error><Code>${code}</Code><Token>the-token</Token></Error>`);
const page = (keys: string[], end = "<IsTruncated>false</IsTruncated>"): Responder =>
  reply(
    200,
    `<ListBucketResult>${keys.map((key) => `<Contents><Key>${key}</Key><Size>1</Size></Contents>`).join("")}${end}</ListBucketResult>`,
  );
const more = (token: string): string =>
  `<IsTruncated>true</IsTruncated><NextContinuationToken>${token}</NextContinuationToken>`;
const reset: Responder = (response) => response.destroy();
const stall: Responder = () => undefined;
/** Sends the first half of "abcd". */
const half: Responder = (response) =>
  response.writeHead(200, { etag: '"1"', "content-length": 4 }).write("ab");
const uploadStarted = reply(
  200,
  "<InitiateMultipartUploadResult><UploadId>id</UploadId></InitiateMultipartUploadResult>",
);
const completed = reply(200, "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>");

describe("S3Store", () => {
  const credentials = {
    AWS_ACCESS_KEY_ID: "id",
    AWS_SECRET_ACCESS_KEY: "the-secret",
    AWS_SESSION_TOKEN: "the-token",
  };
  let server: Server;
  let clock: TestClock;
  let script: Responder[];
  let requests: IncomingMessage[];
  const lines = (): string[] => requests.map(({ method, url }) => `${method} ${url}`);
  const listener = (request: IncomingMessage, response: ServerResponse): void => {
    request.resume().on("end", () => {
      requests.push(request);
      (script.shift() ?? reply(400))(response);
    });
  };
  afterEach(() => server.close().closeAllConnections());

  /** Returns a store that retries twice, and whose server gives these responses in order. */
  async function open(...responses: Responder[]): Promise<ObjectStore> {
    [script, requests, clock, server] = [responses, [], new TestClock(), createServer(listener)];
    const env = { ...credentials, AWS_ENDPOINT_URL: `http://127.0.0.1:${await listenOnLoopback(server)}` };
    return await openStore("s3://bucket/prod/", { access: "write", env, clock, retryDelaysMs: [0, 0] });
  }

  it("signs a put, and sends both digests and the session token", async () => {
    await (await open(reply(200))).put("a b", Buffer.from("x"));
    assert.deepEqual(lines(), ["PUT /bucket/prod/a%20b"]);
    const { headers } = requests[0]!;
    assert.equal(headers["content-md5"], createHash("md5").update("x").digest("base64"));
    assert.equal(headers["x-amz-content-sha256"], createHash("sha256").update("x").digest("hex"));
    assert.equal(headers["x-amz-security-token"], "the-token");
    assert.match(
      headers.authorization!,
      /^AWS4-HMAC-SHA256 Credential=id\/\d+\/us-east-1\/s3\/.*content-md5/,
    );
  });

  it("asks for server-side encryption when it starts an object, and in no other request", async () => {
    [script, requests] = [[reply(200), reply(200), uploadStarted, reply(200), completed, page([])], []];
    server = createServer(listener);
    const endpoint = `http://127.0.0.1:${await listenOnLoopback(server)}`;
    const env = { ...credentials, AWS_ENDPOINT_URL: endpoint, AWS_SSE_KMS_KEY_ID: "alias/archive" };
    const store = await openStore("s3://bucket", { access: "write", env });
    await store.put("a", Buffer.from("x"));
    for (const sizeBytes of [1, S3_PART_BYTES])
      await store.put("a", Readable.from([Buffer.alloc(sizeBytes)]));
    await keysIn(store);
    const name = "x-amz-server-side-encryption";
    const [asked, none] = [
      ["aws:kms", "alias/archive", true],
      [undefined, undefined, false],
    ];
    assert.deepEqual(
      requests.map(({ headers }) => [
        headers[name],
        headers[`${name}-aws-kms-key-id`],
        headers.authorization!.includes(name),
      ]),
      [asked, asked, asked, none, none, none],
    );
  });

  it("retries after a lost response or a server error, until the retries are used up", async () => {
    const store = await open(
      reset,
      failure(200, "InternalError"),
      reply(200),
      reply(500),
      reply(429),
      failure(503, "SlowDown"),
    );
    await store.put("a", Buffer.from("x"));
    const message = /^cannot delete s3:\/\/bucket\/prod\/a: http:.* responded with HTTP 503 SlowDown$/;
    await assert.rejects(store.delete("a"), { reason: "unavailable", message });
    assert.equal(requests.length, 6);
  });

  it("reports a rejection at once, with a remedy and without the response's text", async () => {
    const moved = reply(301, "", { "x-amz-bucket-region": "eu-west-1" });
    const store = await open(failure(400, "ExpiredToken"), moved, failure(404, "NoSuchBucket"), reply(404));
    await assert.rejects(keysIn(store), {
      reason: "denied",
      message: /^cannot list s3:\/\/bucket\/prod: \S+ responded with HTTP 400 ExpiredToken$/,
    });
    await assert.rejects(keysIn(store), { hint: "Set AWS_REGION to eu-west-1." });
    await assert.rejects(store.delete("a"), { reason: "storeMissing" });
    await assert.rejects(collect(store.get("a")), { reason: "failed" });
  });

  it("retries what the AWS SDK counts as throttling or as transient", async () => {
    const store = await open();
    for (const code of [
      "ThrottlingException",
      "KMS.ThrottlingException",
      "RequestLimitExceeded",
      "RequestTimeout",
    ]) {
      [script, requests] = [[failure(400, code), reply(204)], []];
      await store.delete("a");
      assert.equal(requests.length, 2, code);
    }
  });

  it("makes as many attempts as AWS_MAX_ATTEMPTS allows", async () => {
    [script, requests, server] = [Array(9).fill(reply(503)), [], createServer(listener)];
    const endpoint = `http://127.0.0.1:${await listenOnLoopback(server)}`;
    const env = { ...credentials, AWS_ENDPOINT_URL: endpoint, AWS_MAX_ATTEMPTS: "4" };
    const store = await openStore("s3://bucket", { access: "write", env, retryDelaysMs: [0] });
    await assert.rejects(store.delete("a"), { reason: "unavailable" });
    assert.equal(requests.length, 4);
  });

  it("names an error of KMS, and the setting that causes it", async () => {
    const store = await open(failure(400, "KMS.NotFoundException"));
    await assert.rejects(store.put("a", Buffer.from("x")), {
      message: /HTTP 400 KMS\.NotFoundException$/,
      hint: /AWS_SSE_KMS_KEY_ID/,
    });
  });

  it("signs with the server's time once the server has rejected that of the host", async () => {
    const date = "Sat, 01 Jun 2030 12:00:00 GMT";
    const skewed = reply(403, "<Error><Code>RequestTimeTooSkewed</Code></Error>", { date });
    const store = await open(skewed, reply(204), skewed, skewed);
    await store.delete("a");
    assert.equal(requests[1]!.headers["x-amz-date"], "20300601T120000Z");
    await assert.rejects(store.delete("a"), { hint: "Correct the clock of this host." });
  });

  it("repeats the end of a multipart upload that has failed after the status 200", async () => {
    const preamble = reply(200, '<?xml version="1.0" encoding="UTF-8"?>\n ');
    const store = await open(
      uploadStarted,
      reply(200),
      preamble,
      failure(200, "ServiceUnavailable"),
      completed,
    );
    await store.put("a", Readable.from([Buffer.alloc(S3_PART_BYTES)]));
    assert.deepEqual(lines().slice(2), Array(3).fill("POST /bucket/prod/a?uploadId=id"));
  });

  describe("in a bucket that forbids overwrites", () => {
    const locked = failure(403, "ObjectLockedByBucketPolicy");
    const bodies = { bytes: () => Buffer.from("x"), "a stream": () => Readable.from([Buffer.from("x")]) };

    for (const [kind, body] of Object.entries(bodies))
      it(`finds ${kind} with a unique key in a listing after a lost response`, async () => {
        await (await open(reset, locked, page(["prod/a"]))).put("a", body(), undefined, true);
        assert.match(lines()[2]!, /^GET \/bucket\?.*prefix=prod%2Fa$/);
      });

    it("reports the rejection unless the listing has that key with that size", async () => {
      const store = await open();
      for (const listing of [page([]), page(["prod/ab"]), page(["prod/a"]), failure(403, "AccessDenied")]) {
        script = [locked, listing];
        await assert.rejects(
          store.put("a", Buffer.from("xy"), undefined, true),
          /cannot write .*ObjectLocked/,
        );
      }
    });

    it("reports an outage during that listing as worth repeating", async () => {
      const store = await open(locked, reply(503), reply(503), reply(503));
      await assert.rejects(store.put("a", Buffer.from("x"), undefined, true), { reason: "unavailable" });
    });

    it("accepts the object under any other key only if it has the same bytes", async () => {
      const store = await open(reset, locked, reply(200, "x"), reset, locked, reply(200, "y"));
      await store.put("a", bodies["a stream"]());
      await assert.rejects(store.put("a", bodies["a stream"]()), /ObjectLocked/);
    });

    it("finds a multipart upload whose last response was lost", async () => {
      const stored = reply(200, "\0".repeat(S3_PART_BYTES));
      const ended = failure(404, "NoSuchUpload");
      const store = await open(uploadStarted, reply(200), reset, ended, ended, stored);
      await store.put("a", Readable.from([Buffer.alloc(S3_PART_BYTES)]));
      assert.equal(lines().at(-1), "GET /bucket/prod/a");
    });
  });

  it("follows the pages of a listing, decodes its keys and skips folder markers", async () => {
    const encoded = "<EncodingType>url</EncodingType><IsTruncated>false</IsTruncated>";
    const store = await open(
      page(["prod/", "prod/a&amp;&#x27;+"], more("t&amp;=")),
      page([], more("u")),
      page(["prod/b+%2B"], encoded),
    );
    assert.deepEqual(await keysIn(store), ["a&'+", "b +"]);
    assert.equal(
      lines()[1],
      "GET /bucket?list-type=2&encoding-type=url&prefix=prod%2F&continuation-token=t%26%3D",
    );
  });

  it("rejects a response with status 200 that is not what S3 would send", async () => {
    const store = await open();
    const invalid = /not a valid S3 response/;
    for (const responses of [
      [reply(200)],
      [reply(200, "<html>Log in</html>")],
      [reply(200, "<ListBucketResult><IsTruncated>false</IsTruncated>")],
      [page(["prod/a"], "<IsTruncated>true</IsTruncated>")],
      [page([], more("t")), page([], more("t"))],
      [page(["prod2/a"])],
      [page(["prod/%"], "<EncodingType>url</EncodingType><IsTruncated>false</IsTruncated>")],
      [page([], `<IsTruncated>false</IsTruncated>${" ".repeat(8 << 20)}`)],
    ]) {
      script = responses;
      await assert.rejects(keysIn(store), invalid);
    }
    script = [reply(200, "<html>Log in</html>", {})];
    await assert.rejects(store.put("a", Buffer.from("x")), invalid);
  });

  it("times out if the server does not respond", async () => {
    const store = await open(stall, stall, stall);
    await assert.rejects(
      clock.advanceUntil(store.put("a", Buffer.from("x")), S3_IDLE_TIMEOUT_MS),
      /no progress for 30 s/,
    );
  });

  /** Reads the first half of an object, and lets its download time out. Returns the next read. */
  async function readAfterStall(rest: Responder): Promise<IteratorResult<Uint8Array>> {
    const blocks = (await open(half, rest)).get("a")[Symbol.asyncIterator]();
    assert.equal(String((await blocks.next()).value), "ab");
    const next = blocks.next();
    await settleIo();
    clock.advance(S3_IDLE_TIMEOUT_MS);
    return await next;
  }

  it("resumes a download whose body has stalled", async () => {
    const { value } = await readAfterStall(reply(206, "cd", { etag: '"1"', "content-range": "bytes 2-3/4" }));
    assert.deepEqual([String(value), requests[1]!.headers.range], ["cd", "bytes=2-"]);
  });

  for (const [condition, rest] of [
    ["the object has changed", reply(206, "CD", { etag: '"2"', "content-range": "bytes 2-3/4" })],
    ["the server ignores the range", reply(200, "abcd")],
    ["the object is now empty", reply(200)],
  ] as const) {
    it(`does not resume a download if ${condition}`, () =>
      assert.rejects(readAfterStall(rest), /cannot be resumed/));
  }

  it("does not count the time that a slow reader takes", async () => {
    let finish = (): unknown => undefined;
    const store = await open((response) => {
      half(response);
      finish = () => response.end("cd");
    });
    const blocks = store.get("a")[Symbol.asyncIterator]();
    await blocks.next();
    await clock.advanceInSteps(2 * S3_IDLE_TIMEOUT_MS, S3_IDLE_TIMEOUT_MS);
    finish();
    assert.equal(String((await blocks.next()).value), "cd");
  });

  it("ends a pending request with the signal's reason", async () => {
    const store = await open();
    for (const responder of [stall, half]) {
      [script, requests] = [[responder], []];
      const controller = new AbortController();
      const reading = collect(store.get("a", controller.signal));
      await until(() => requests.length === 1, "the request has arrived");
      await settleIo();
      controller.abort(new Error("cancelled"));
      await assert.rejects(reading, { message: "cancelled" });
    }
  });

  it("aborts a multipart upload instead of completing it if it is cancelled", async () => {
    const store = await open(uploadStarted, reply(200), reply(204));
    const controller = new AbortController();
    async function* body(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(S3_PART_BYTES + 1);
      controller.abort(new Error("cancelled"));
    }
    await assert.rejects(store.put("a", body(), controller.signal), /cancelled/);
    const path = "/bucket/prod/a";
    assert.deepEqual(lines(), [
      `POST ${path}?uploads=`,
      `PUT ${path}?partNumber=1&uploadId=id`,
      `DELETE ${path}?uploadId=id`,
    ]);
  });

  it("trusts a private certificate only if it is in AWS_CA_BUNDLE", async () => {
    const [cert, key] = ["cert", "key"].map((kind) =>
      join(repositoryRoot, `test/support/fixtures/tls/localhost.${kind}.pem`),
    );
    [script, requests] = [[page([])], []];
    server = createTlsServer({ cert: readFileSync(cert!), key: readFileSync(key!) }, listener);
    const env = { ...credentials, AWS_ENDPOINT_URL: `https://localhost:${await listenOnLoopback(server)}` };
    const list = async (extra: object) =>
      keysIn(await openStore("s3://bucket", { access: "read", env: { ...env, ...extra } }));
    await assert.rejects(list({}), { reason: "failed", hint: /AWS_CA_BUNDLE/ });
    assert.deepEqual(await list({ AWS_CA_BUNDLE: cert }), []);
  });
});
