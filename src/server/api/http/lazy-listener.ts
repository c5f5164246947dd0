/** Defers loading the server's HTTP application until it is needed, to shorten the startup of a member. */

import type { RequestListener } from "node:http";

/**
 * Returns an HTTP request handler that calls `create` on first use to build the real handler. Requests wait
 * in order until the real handler is ready. If `create` fails, the connections of the waiting requests are
 * closed.
 */
export function lazyListener(create: () => Promise<RequestListener>): RequestListener {
  let created: RequestListener | undefined;
  let creating: Promise<RequestListener> | undefined;
  const load = async (): Promise<RequestListener> => {
    creating ??= create();
    const attempt = creating;
    try {
      created = await attempt;
    } catch (error) {
      // The failure may be temporary (no file descriptor, no memory), so the next request tries again.
      if (creating === attempt) creating = undefined;
      throw error;
    }
    return created;
  };
  return (req, res) => {
    if (created !== undefined) created(req, res);
    else
      load().then(
        (listener) => {
          // Skip the request if the client has already disconnected. A watch or lock call that started now
          // would miss the close event and never end.
          if (!res.destroyed) listener(req, res);
        },
        () => res.destroy(),
      );
  };
}
