/** The REST API's route for watching keys, which responds with Server-Sent Events. */

import type { IncomingMessage } from "node:http";
import { z } from "zod";
import { EMPTY } from "../../../../../lib/bytes.ts";
import { RequestError } from "../../../../../lib/errors.ts";
import { acceptsEventStream } from "../../errors.ts";
import { invalidRequest, ProblemError, toProblem } from "../problem.ts";
import { defineRoute, type Route } from "../route.ts";
import { flagOption, revisionSchema } from "../schemas.ts";
import { ENDED_ID, type Position, parseEventId } from "./event-id.ts";
import { endEventStream } from "./event-stream.ts";
import { WatchSession } from "./watch-session.ts";

const watchKeys = defineRoute({
  method: "GET",
  path: "/v1/watch/{key}",
  id: "watchKeys",
  tag: "Watch",
  summary: "Watch a key or a prefix",
  description:
    "Streams changes as Server-Sent Events. `put` and `delete` report one key each. `ready` follows the initial " +
    "values, or comes first on a connection that has none. `compacted` means that the watch cannot continue " +
    "without a gap, and `problem` that the connection has failed. The stream ends after either. An `EventSource` " +
    "retries only after status 200, so a request with `Accept: text/event-stream` gets a temporary error as a " +
    "`problem` event instead of an error status.",
  query: z.object({
    prefix: flagOption("Watch all keys that start with the key."),
    initial: flagOption("Send the current values first, as `put` events with `initial: true`."),
    revision: revisionSchema
      .optional()
      .describe("The first revision to send. The default is the next one. Not allowed with `initial`."),
    keysOnly: flagOption("Leave out the values."),
    previous: flagOption("Add the key's previous state to each change, unless it has been compacted."),
  }),
  headers: { "Last-Event-ID": "The id of the last event that was received. The stream resumes after it." },
  responses: {
    200: {
      description: "A stream of Server-Sent Events.",
      contentType: "text/event-stream",
    },
  },
  errors: { 410: "Last-Event-ID belongs to a watch that cannot continue without a gap." },
  policy: { access: "user", servedBy: "voters" },
  // A member that is cut off from the leader would otherwise keep its streams open and send nothing.
  metadata: { hasleader: "true" },
  async handle(request) {
    const { key, query, req } = request;
    if (key === EMPTY && !query.prefix)
      throw invalidRequest("the request has no key", "add a key, or ?prefix to watch all keys");
    if (query.initial && query.revision !== undefined)
      throw invalidRequest("?initial and ?revision cannot be combined", "remove one of them");
    const resumeAt = resumePosition(req, query.initial);
    await new WatchSession(request).run(resumeAt);
    return undefined;
  },
  sendError(req, res, error, log) {
    const data = toProblem(error, log);
    const isLearner = error instanceof RequestError && error.code === "learner";
    const isTemporary = data.status >= 500 || data.status === 429 || isLearner;
    if (res.headersSent) endEventStream(res, { event: "problem", data });
    else if (isTemporary && acceptsEventStream(req))
      endEventStream(res, { id: lastEventIdOf(req), event: "problem", data });
    else return false;
    return true;
  },
});

export const watchRoutes: readonly Route[] = [watchKeys];

function lastEventIdOf(req: IncomingMessage): string {
  return String(req.headers["last-event-id"] ?? "");
}

/** Returns the position in the Last-Event-ID header, or undefined if the request starts a new watch. */
function resumePosition(req: IncomingMessage, hasInitialValues: boolean): Position | undefined {
  const id = lastEventIdOf(req);
  if (id === "") return undefined;
  if (id === ENDED_ID) {
    // An error status is the only way to stop an EventSource from reconnecting.
    const hint = "start a new watch without Last-Event-ID, and add ?initial to get the current values";
    throw new ProblemError(410, "watch-ended", "the watch cannot continue without missing changes", hint);
  }
  const position = parseEventId(id);
  if (position !== undefined && (position.phase === "changes" || hasInitialValues)) return position;
  throw invalidRequest(
    "Last-Event-ID is not the id of an event of this watch",
    "send the id unchanged, and to the same URL that it came from",
  );
}
