import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { brotliDecompressSync, gunzipSync } from "node:zlib";
import express from "express";
import { NodeFs } from "../../../../../src/lib/fs/fs.ts";
import {
  type ConsoleFiles,
  createConsoleRouter,
  readConsoleFiles,
} from "../../../../../src/server/api/http/console.ts";
import { repositoryRoot } from "../../../../support/harness/programs.ts";
import { type FixtureOptions, HttpFixture } from "./http-fixture.ts";

const assetsOf = (page: string) => [...page.matchAll(/(?:href|src)="([^"]+)"/g)].map(([, path]) => path!);

describe("The files of the web console", () => {
  const stops: (() => unknown)[] = [];
  afterEach(() => Promise.all(stops.splice(0).map((stop) => stop())));

  async function start(options: FixtureOptions = { surface: "client" }): Promise<HttpFixture> {
    const fixture = await HttpFixture.start(options);
    stops.push(() => fixture.stop());
    return fixture;
  }

  /** Serves only the console's routes, with the given source of files, and returns the console's URL. */
  async function serve(read: () => Promise<ConsoleFiles>): Promise<string> {
    const app = express().set("env", "test").use("/ui", createConsoleRouter(read));
    const server = app.listen(0, "127.0.0.1");
    await once(server, "listening");
    stops.push(() => server.close().closeAllConnections());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}/ui`;
  }

  it("include one page for all views, on the client port and on --port but not on a metrics port", async () => {
    for (const surface of ["client", "keys"] as const) {
      const fixture = await start({ surface });
      for (const path of ["/ui", "/ui/", "/ui/cluster", "/ui/keys?key=%FF"]) {
        const { status, headers, text } = await fixture.call("GET", path);
        assert.deepEqual(
          [status, headers["content-type"], headers["cache-control"]],
          [200, "text/html; charset=utf-8", "no-cache"],
        );
        assert.match(text, /<div id="console">/);
      }
    }
    assert.equal((await (await start({ surface: "metrics" })).call("GET", "/ui")).status, 404);
  });

  it("are sent with a policy that forbids inline code, other origins, framing and innerHTML", async () => {
    const { headers } = await (await start({ surface: "client", corsOrigins: ["*"] })).call("GET", "/ui");
    assert.deepEqual(String(headers["content-security-policy"]).split(";"), [
      "default-src 'none'",
      "script-src 'self'",
      "style-src 'self'",
      "img-src 'self'",
      "connect-src 'self'",
      "base-uri 'none'",
      "form-action 'none'",
      "frame-ancestors 'none'",
      "require-trusted-types-for 'script'",
      "trusted-types 'none'",
    ]);
    assert.equal(headers["x-content-type-options"], "nosniff");
    assert.equal(headers["referrer-policy"], "no-referrer");
    assert.equal(headers["access-control-allow-origin"], undefined);
    assert.equal(headers["strict-transport-security"], undefined);
  });

  it("are cacheable, compressed as the client allows, and smaller than 150 kB with gzip", async () => {
    const fixture = await start();
    const assets = assetsOf((await fixture.call("GET", "/ui")).text);
    const types: unknown[] = [];
    let gzipBytes = 0;
    for (const path of assets) {
      const get = (encodings: string) =>
        fixture.call("GET", path, { headers: { "accept-encoding": encodings } });
      const [plain, gzip, brotli] = await Promise.all([get("br;q=0"), get("gzip"), get("gzip, br")]);
      assert.match(path, /^\/ui\/assets\/\w+-[0-9a-f]{12}\.\w+$/);
      assert.deepEqual(
        [plain, gzip, brotli].map(({ headers }) => headers["content-encoding"]),
        [undefined, "gzip", "br"],
      );
      assert.deepEqual([gunzipSync(gzip.body), brotliDecompressSync(brotli.body)], [plain.body, plain.body]);
      assert.equal(gzip.headers["cache-control"], "public, max-age=31536000, immutable");
      assert.equal(gzip.headers.vary, "Accept-Encoding");
      types.push(brotli.headers["content-type"]?.split(";")[0]);
      gzipBytes += gzip.body.length;
    }
    assert.deepEqual(types, ["image/svg+xml", "text/css", "text/javascript"]);
    assert.ok(gzipBytes < 150_000, `the console has ${gzipBytes} bytes`);
  });

  it("do not include other files, whatever the path below /ui/assets/", async () => {
    const fixture = await start();
    for (const name of [
      "",
      "main-0.js",
      "index.html",
      "index.html.gz",
      "../../program.cjs",
      "..%2Fsbom.cdx.json",
    ])
      assert.equal((await fixture.call("GET", `/ui/assets/${name}`)).status, 404, name);
  });

  it("are not served to a host name that the REST API rejects", async () => {
    const fixture = await start({ surface: "client", hostWhitelist: ["localhost"] });
    assert.equal((await fixture.call("GET", "/ui", { headers: { host: "evil.example" } })).status, 421);
    assert.equal((await fixture.call("GET", "/ui")).status, 200);
  });

  it("cannot be overwritten by a PUT to the same path on --port", async () => {
    const { status, headers } = await (await start({ surface: "keys" })).call("PUT", "/ui/x", { body: "v" });
    assert.deepEqual([status, headers.allow], [405, "GET, HEAD"]);
  });

  it("are neither served nor linked from the start page with --ui=false", async () => {
    const browser = { headers: { accept: "text/html" } };
    assert.match((await (await start()).call("GET", "/", browser)).text, /href="\/ui"/);
    const fixture = await start({ surface: "client", hasConsole: false });
    assert.doesNotMatch((await fixture.call("GET", "/", browser)).text, /href="\/ui"/);
    const { status, text } = await fixture.call("GET", "/ui");
    assert.deepEqual([status, text], [404, "the web console is disabled by --ui=false\n"]);
  });

  it("are reported as missing, with a remedy, if their folder does not exist", async () => {
    const response = await fetch(
      await serve(() => readConsoleFiles(new NodeFs(), join(repositoryRoot, "none"))),
    );
    assert.equal(response.status, 404);
    assert.match(await response.text(), /are missing; .*npm run build/);
  });

  it("are read from disk again after a failed read, and then served from memory", async () => {
    let reads = 0;
    const url = await serve(() =>
      ++reads === 1
        ? Promise.reject(Object.assign(new Error("read failed"), { code: "EIO" }))
        : readConsoleFiles(),
    );
    const statuses = [(await fetch(url)).status, (await fetch(url)).status, (await fetch(url)).status];
    assert.deepEqual([statuses, reads], [[500, 200, 200], 2]);
  });
});
