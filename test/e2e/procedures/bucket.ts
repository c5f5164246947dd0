/** The part of S3 that saving and restoring a small backup needs. It keeps the objects in memory, and accepts any credentials. */

import { createServer, type Server } from "node:http";
import { buffer } from "node:stream/consumers";

/** Returns a server that has one bucket under every name. As in S3, a listing includes the objects in subfolders. */
export function createBucketServer(): Server {
  const objects = new Map<string, Buffer>();
  return createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url!, "http://localhost");
    const key = pathname.split("/").slice(2).join("/");
    const prefix = searchParams.get("prefix");
    if (request.method === "PUT") {
      objects.set(key, await buffer(request));
      response.writeHead(200, { etag: '"any"' }).end();
    } else if (prefix !== null) {
      const contents = [...objects]
        .filter(([name]) => name.startsWith(prefix))
        .map(([name, { length }]) => `<Contents><Key>${name}</Key><Size>${length}</Size></Contents>`);
      response.end(
        `<ListBucketResult><IsTruncated>false</IsTruncated>${contents.join("")}</ListBucketResult>`,
      );
    } else response.writeHead(objects.has(key) ? 200 : 404).end(objects.get(key));
  });
}
