/** Sends the console's requests to the REST API of the member that served the page. */

import type { Problem } from "../lib/api/rest-types.ts";
import { ApiError, DisconnectedError } from "./api-errors.ts";
import { SharedState } from "./shared-state.ts";

export { ApiError, DisconnectedError, hasCode } from "./api-errors.ts";

/** False if the most recent request got no response. */
export const isConnected = new SharedState(true);

/** The state of the sign-in. `isExpired` is true if the member rejected the previous token. */
export interface Credentials {
  readonly token: string | undefined;
  readonly isExpired: boolean;
}

const TOKEN_ITEM = "metastore.token";

/** The token that requests carry. It is kept in `sessionStorage`, so that it survives a reload of the tab. */
export const credentials = new SharedState<Credentials>({
  token: sessionStorage.getItem(TOKEN_ITEM) ?? undefined,
  isExpired: false,
});

credentials.subscribe(() => {
  const { token } = credentials.value;
  if (token === undefined) sessionStorage.removeItem(TOKEN_ITEM);
  else sessionStorage.setItem(TOKEN_ITEM, token);
});

// The Back button can restore a page with its variables, although the user has since signed out on another page.
addEventListener("pageshow", () => {
  const token = sessionStorage.getItem(TOKEN_ITEM) ?? undefined;
  if (token !== credentials.value.token) credentials.set({ token, isExpired: false });
});

/** Maximum wait for the headers of a response. It exceeds the server's default request timeout. */
const RESPONSE_TIMEOUT_MS = 15_000;

/**
 * Sends a request with the user's token, unless it has its own, and returns the response if its status is 2xx. A 401 response
 * discards the token, which makes the console show the sign-in form.
 *
 * @throws ApiError for any other status, DisconnectedError if there is no response, and the reason of
 *   `init.signal` if the caller aborts the request.
 */
export async function request(
  path: string,
  init: RequestInit = {},
  timeoutMs = RESPONSE_TIMEOUT_MS,
): Promise<Response> {
  const headers = new Headers(init.headers);
  const token = headers.has("Authorization") ? undefined : credentials.value.token;
  // Without this header, a 401 response makes the browser show its own password prompt.
  headers.set("X-Requested-With", "metastore-console");
  if (token !== undefined) headers.set("Authorization", `Bearer ${token}`);
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), timeoutMs);
  const signal = AbortSignal.any(init.signal ? [init.signal, timeout.signal] : [timeout.signal]);
  let response: Response;
  try {
    response = await fetch(path, { cache: "no-store", ...init, headers, signal });
  } catch (error) {
    init.signal?.throwIfAborted();
    isConnected.set(false);
    throw new DisconnectedError(error);
  } finally {
    clearTimeout(timer);
  }
  isConnected.set(true);
  if (response.ok) return response;
  if (response.status === 401 && token !== undefined && token === credentials.value.token)
    credentials.set({ token: undefined, isExpired: true });
  throw new ApiError(await problemOf(response));
}

/** Sends a request like {@link request}, and returns the response's JSON body. */
export async function requestJson<T>(path: string, init: RequestInit = {}): Promise<T> {
  const response = await request(path, init);
  try {
    return (await response.json()) as T;
  } catch (error) {
    init.signal?.throwIfAborted();
    throw new DisconnectedError(error);
  }
}

/** Returns the body of an error response. Errors from a proxy have another format and are converted. */
async function problemOf(response: Response): Promise<Problem> {
  const { status, headers } = response;
  const isProblem = headers.get("Content-Type")?.startsWith("application/problem+json");
  const problem = isProblem ? await response.json().catch(() => undefined) : undefined;
  return (
    problem ?? {
      type: "about:blank",
      title: "Unexpected response",
      status,
      detail: `the response has status ${status} and is not an error of the REST API`,
      code: "unexpected-response",
      hint: "check the member's log, and any proxy between the browser and the member",
      outcome: "unknown",
    }
  );
}
