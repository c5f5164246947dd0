/**
 * The HTML page that a person sees when opening a member's address in a browser. It explains what the port is
 * for.
 */

import type { IncomingMessage } from "node:http";
import type { RequestHandler } from "express";
import { sendBody } from "./errors.ts";

const paths =
  '<a href="/health">/health</a>, <a href="/version">/version</a>, <a href="/metrics">/metrics</a>';

const consoleText =
  '<p><a href="/ui">Open the web console</a> to see the cluster, its keys and its leases.</p>\n';

const texts = {
  client:
    "<p>This port serves the etcd v3 API. Connect with <code>metastore get KEY</code>, <code>etcdctl get KEY</code> or any etcd " +
    "client library. Over plain HTTP, use the REST API, starting with <code>GET /v1/keys/KEY</code>.</p>",
  keys:
    "<p>This port serves the REST API under <code>/v1</code>, and short paths for keys. Read a key with <code>GET /KEY</code>, write it with <code>PUT /KEY</code> (the request " +
    'body is the value) and delete it with <code>DELETE /KEY</code>. <a href="/?prefix&amp;keysOnly">List the keys</a>.</p>',
};

function pageOf(text: string): string {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>MetaStore</title>
<style>body { font: 1rem/1.5 system-ui, sans-serif; max-width: 40rem; margin: 3rem auto; padding: 0 1rem }</style>
<h1>MetaStore</h1>
${text}
<p>Status of this member: ${paths}.</p>
</html>
`;
}

/** Returns whether a request is `GET /` from a client that accepts HTML. */
export function isStartPageRequest({ url, method, headers }: IncomingMessage): boolean {
  return (
    url === "/" && (method === "GET" || method === "HEAD") && /\btext\/html\b/i.test(headers.accept ?? "")
  );
}

/**
 * Returns middleware that serves the start page for `GET /` if the client accepts HTML. All other requests
 * pass through.
 */
export function startPage(surface: keyof typeof texts, hasConsole: boolean): RequestHandler {
  const page = pageOf((hasConsole ? consoleText : "") + texts[surface]);
  return (req, res, next) => {
    if (!isStartPageRequest(req)) {
      next();
      return;
    }
    res.setHeader("X-Content-Type-Options", "nosniff");
    res.setHeader("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'");
    sendBody(res, "text/html; charset=utf-8", page);
  };
}
