/** Reads HTTP request bodies within the per-request size limit and the member's memory for requests. */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { ClientMemory } from "../../memory/client-memory.ts";
import { HttpError } from "../errors.ts";
import { requestMemoryOf } from "../request-limit.ts";
import { PartialBody } from "./partial-body.ts";
import { untilClosed } from "./stream-backpressure.ts";

/**
 * Reads the raw bytes of a request body, ignoring its content type. Never buffers more than `bytesMax` bytes.
 *
 * @throws HttpError with status 413 if the declared or received length exceeds `bytesMax`, 503 if the server
 *   drops the incomplete body to free memory, or 499 if the client disconnects.
 */
export function readBody(
  req: IncomingMessage,
  res: ServerResponse,
  bytesMax: number,
  memory: ClientMemory,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    // The client may have left while its password was verified. No further event would then arrive.
    if (req.destroyed) throw clientGone();
    const rejectBody = (reason: HttpError): void => {
      // The rest of the body is still arriving, so the connection cannot be reused. The headers may already
      // have been sent if the call timed out while the client kept sending.
      if (!res.headersSent) res.setHeader("Connection", "close");
      req.removeAllListeners("data");
      req.resume();
      reject(reason);
    };
    if (declaredLength(req) > bytesMax) {
      rejectBody(tooLarge(bytesMax));
      return;
    }
    const body = new PartialBody(memory.accountOf(req.socket), bytesMax, () => rejectBody(tooSlow()));
    req.on("data", (chunk: Buffer) => {
      if (body.length + chunk.length <= bytesMax) {
        body.add(chunk);
        return;
      }
      body.end();
      rejectBody(tooLarge(bytesMax));
    });
    const onDisconnect = (): void => {
      body.end();
      reject(clientGone());
    };
    req.on("error", onDisconnect);
    req.on("close", onDisconnect);
    req.on("end", () => {
      // "close" also follows a complete body, and creating an error with its stack trace is expensive.
      req.off("close", onDisconnect);
      const bytes = body.end();
      if (requestMemoryOf(res)?.tryHoldBody(bytes.length) === false) reject(tooSlow());
      else resolve(bytes);
    });
  });
}

/** Size from which a JSON body waits before it is parsed. Validating this many bytes can take a few milliseconds. */
export const YIELD_BYTES = 8_192;

/**
 * Reads a JSON body as {@link readBody} does, but returns at most one large body per event-loop iteration. A client
 * could otherwise block the member by completing many of them together.
 */
export async function readBodyForParsing(
  req: IncomingMessage,
  res: ServerResponse,
  bytesMax: number,
  memory: ClientMemory,
): Promise<Buffer> {
  const body = await readBody(req, res, bytesMax, memory);
  if (body.length < YIELD_BYTES) return body;
  await memory.requestTurns.next(untilClosed(res));
  if (res.destroyed) throw clientGone();
  return body;
}

function tooLarge(bytesMax: number): HttpError {
  return new HttpError({
    status: 413,
    code: "INVALID_ARGUMENT",
    message: `the request body is larger than the limit of ${bytesMax} bytes`,
    hint: "send a smaller body; to store larger values, restart the server with a larger --max-request-bytes",
  });
}

export function tooSlow(): HttpError {
  return new HttpError({
    status: 503,
    code: "UNAVAILABLE",
    message:
      "the server dropped this request to free memory, because too many request bodies are being uploaded at the same time",
    hint: "nothing was stored; retry in a moment, with fewer concurrent uploads",
    headers: { "Retry-After": "1" },
  });
}

function clientGone(): HttpError {
  return new HttpError({
    status: 499,
    code: "CANCELED",
    message: "the client closed the connection before the request was complete",
    hint: "nothing was stored",
  });
}

/** Returns the Content-Length of a request, or 0 if the body is chunked or absent. */
export function declaredLength(req: IncomingMessage): number {
  return Number(req.headers["content-length"] ?? 0);
}
