/**
 * Serves the web console at `/ui`. The console consists of static files, which are built from `src/web-console/` and
 * contain no data of the cluster. The page gets all data from the REST API.
 */

import { extname, join } from "node:path";
import { fileURLToPath } from "node:url";
import express, { type Request, type Response, type Router } from "express";
import helmet from "helmet";
import { readWhole } from "../../../lib/fs/file-operations.ts";
import { errorCode, type Fs, NodeFs } from "../../../lib/fs/fs.ts";
import { sendPlainError } from "./errors.ts";

/** The contents of the web console's files by name, including the compressed copies (`.br` and `.gz`). */
export type ConsoleFiles = ReadonlyMap<string, Buffer>;

const suffixByEncoding = { br: ".br", gzip: ".gz" };

/** The path of `dist/console/`, which holds the web console's built files. */
const builtFolder = join(
  fileURLToPath(import.meta.url),
  import.meta.url.endsWith(".ts") ? "../../../../../dist/console" : "../console",
);

/** Reads the console's files. The result is empty if the folder does not exist. */
export async function readConsoleFiles(fs: Fs = new NodeFs(), folder = builtFolder): Promise<ConsoleFiles> {
  const files = new Map<string, Buffer>();
  try {
    for (const name of await fs.readDirectory(folder))
      files.set(name, await readWhole(fs, join(folder, name)));
  } catch (error) {
    if (errorCode(error) !== "ENOENT") throw error;
    files.clear();
  }
  return files;
}

/**
 * The page may load only its own files and call only its own origin. Trusted Types without any policy make
 * `innerHTML` and similar properties throw, so that a stored key or value can never become markup.
 */
const securityHeaders = helmet({
  contentSecurityPolicy: {
    useDefaults: false,
    directives: {
      defaultSrc: "'none'",
      scriptSrc: "'self'",
      styleSrc: "'self'",
      imgSrc: "'self'",
      connectSrc: "'self'",
      baseUri: "'none'",
      formAction: "'none'",
      frameAncestors: "'none'",
      requireTrustedTypesFor: "'script'",
      trustedTypes: "'none'",
    },
  },
  xFrameOptions: { action: "deny" },
  // This header would force HTTPS on every other port of the host.
  strictTransportSecurity: false,
  // Browsers log a warning about these two headers if the connection does not use TLS.
  crossOriginOpenerPolicy: false,
  originAgentCluster: false,
});

/**
 * Returns the routes below `/ui`. Every path outside `/ui/assets/` gets the same page, which selects the view.
 *
 * The files are read on the first request and then kept in memory, so that slow clients hold no file
 * descriptors and an upgrade of the package does not affect a member that has loaded them.
 *
 * @param read - Reads the files, or undefined if the console is disabled.
 */
export function createConsoleRouter(read: (() => Promise<ConsoleFiles>) | undefined): Router {
  let reading: Promise<ConsoleFiles> | undefined;
  return express.Router().use(securityHeaders, async (req, res) => {
    if (req.method !== "GET" && req.method !== "HEAD") {
      res.setHeader("Allow", "GET, HEAD");
      return sendPlainError(res, 405, "/ui is reserved for the web console; keys are at /v1/keys/KEY");
    }
    if (read === undefined) return sendPlainError(res, 404, "the web console is disabled by --ui=false");
    reading ??= read().catch((error: unknown) => {
      reading = undefined;
      throw error;
    });
    const files = await reading;
    if (files.size === 0) {
      const hint =
        'reinstall metastore-kv, or run "npm run build" in a source checkout; then restart the member';
      return sendPlainError(res, 404, `the files of the web console (dist/console/) are missing; ${hint}`);
    }
    sendFile(files, req, res);
  });
}

function sendFile(files: ConsoleFiles, req: Request, res: Response): void {
  const isAsset = req.path.startsWith("/assets/");
  const name = isAsset ? req.path.slice("/assets/".length) : "index.html";
  // Only the original files have a compressed copy. The page must not be cached as an asset.
  if (!files.has(`${name}.gz`) || (isAsset && name === "index.html")) {
    sendPlainError(res, 404, "404 page not found");
    return;
  }
  const encoding = Object.entries(suffixByEncoding).find(([each]) => req.acceptsEncodings(each));
  if (encoding !== undefined) res.setHeader("Content-Encoding", encoding[0]);
  // The name of an asset contains a hash of its content.
  res.setHeader("Cache-Control", isAsset ? "public, max-age=31536000, immutable" : "no-cache");
  res.vary("Accept-Encoding").type(extname(name));
  res.send(files.get(name + (encoding?.[1] ?? "")));
}
