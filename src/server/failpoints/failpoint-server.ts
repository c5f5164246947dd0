/**
 * Lets tests inject faults into a running member over HTTP. The interface is that of gofail, the failpoint
 * library that etcd's tests use.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { bind } from "../../lib/bind.ts";
import { admitOrigin, defaultOriginPolicy } from "../../lib/origin-check.ts";
import type { Failpoints } from "./failpoints.ts";

const EXPRESSION_BYTES_MAX = 4_096;

/**
 * Serves gofail's HTTP API. `GET /` lists all failpoints, and GET, PUT and DELETE on `/NAME` read, set and
 * clear one.
 */
export class FailpointServer {
  readonly #server: Server;

  private constructor(server: Server) {
    this.#server = server;
  }

  /** Starts the HTTP server through which tests set failpoints. Rejects if the address cannot be bound. */
  static async listen(failpoints: Failpoints, host: string, port: number): Promise<FailpointServer> {
    const server = createServer((request, response) => {
      if (!admitOrigin(request, response, defaultOriginPolicy)) return;
      handle(failpoints, request, response).catch((error: Error) =>
        respond(response, 400, `${error.message}\n`),
      );
    });
    await bind(server, { host, port });
    return new FailpointServer(server);
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

async function handle(
  failpoints: Failpoints,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const name = request.url!.slice(1);
  switch (request.method) {
    case "GET": {
      const lines = failpoints.list().filter(([each]) => name === "" || each === name);
      if (lines.length === 0) respond(response, 404, `unknown failpoint ${JSON.stringify(name)}\n`);
      else if (name !== "") respond(response, 200, `${lines[0]![1]}\n`);
      else respond(response, 200, lines.map(([each, expression]) => `${each}=${expression}\n`).join(""));
      return;
    }
    case "PUT": {
      const text = await textOf(request);
      if (name === "failpoints") failpoints.setAll(text);
      else failpoints.set(name, text);
      respond(response, 204);
      return;
    }
    case "DELETE":
      failpoints.remove(name);
      respond(response, 204);
      return;
    default:
      response.setHeader("Allow", "GET, PUT, DELETE");
      respond(response, 405);
  }
}

async function textOf(request: IncomingMessage): Promise<string> {
  let text = "";
  for await (const chunk of request.setEncoding("utf8")) {
    text += chunk;
    if (text.length > EXPRESSION_BYTES_MAX) throw new RangeError("the failpoint expression is too long");
  }
  return text;
}

function respond(response: ServerResponse, status: number, text?: string): void {
  response.writeHead(status, text === undefined ? {} : { "Content-Type": "text/plain; charset=utf-8" });
  response.end(text);
}
