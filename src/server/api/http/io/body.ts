import type { IncomingMessage, ServerResponse } from "node:http";
import { HttpError } from "../errors.ts";
import { unfinishedBodies } from "./body-budget.ts";

/**
 * Reads a request's body as it is, whatever its content type says. Rejects with status 413 as soon as the declared
 * or the received length passes `bytesMax`, holding no more than that; with 503 when unfinished bodies take all the memory
 * that they may, and this one has been coming for longest. Rejects when the client goes away.
 */
export function readBody(req: IncomingMessage, res: ServerResponse, bytesMax: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const refuse = (reason: HttpError): void => {
      // The rest of the body is still on its way; the connection cannot carry another request. Who has been answered already, for
      // the time was up, may send on all the same.
      if (!res.headersSent) res.setHeader("Connection", "close");
      req.removeAllListeners("data");
      req.resume();
      reject(reason);
    };
    if (declaredLength(req) > bytesMax) {
      refuse(tooLarge(bytesMax));
      return;
    }
    const body = unfinishedBodies.begin(bytesMax, () => refuse(tooSlow()));
    req.on("data", (chunk: Buffer) => {
      if (body.length + chunk.length <= bytesMax) {
        body.add(chunk);
        return;
      }
      body.end();
      refuse(tooLarge(bytesMax));
    });
    req.once("end", () => resolve(body.end()));
    const gone = (): void => {
      body.end();
      reject(clientGone());
    };
    req.once("error", gone);
    req.once("close", gone);
  });
}

function tooLarge(bytesMax: number): HttpError {
  return new HttpError({
    status: 413,
    code: "INVALID_ARGUMENT",
    message: `the value is larger than ${bytesMax} bytes`,
    hint: "store a smaller value, or start the server with a larger --max-request-bytes",
  });
}

export function tooSlow(): HttpError {
  return new HttpError({
    status: 503,
    code: "UNAVAILABLE",
    message: "the server has too many unfinished requests, and this one has been coming for longest",
    hint: "nothing was stored; try again in a moment, with fewer uploads at a time",
    headers: { "Retry-After": "1" },
  });
}

function clientGone(): HttpError {
  return new HttpError({
    status: 499,
    code: "CANCELED",
    message: "the client closed the connection within its request",
    hint: "nothing was stored",
  });
}

/** Content-Length, or 0 when the body is chunked or absent. */
export function declaredLength(req: IncomingMessage): number {
  return Number(req.headers["content-length"] ?? 0);
}
