/**
 * Keeps the keys view up to date. Watch events only mark data as stale, and the view then reads what it shows.
 * After a reconnection everything counts as stale, so a gap in the events or a compaction needs no handling.
 *
 * A browser opens at most six connections to one origin, for all of its tabs. The view therefore has at most one
 * watch, and none while its tab is hidden. Whatever the watch does not cover is polled.
 */

import { createParser } from "eventsource-parser";
import { useEffect, useMemo, useState } from "preact/hooks";
import type { Identity, WatchEvent } from "../../lib/api/rest-types.ts";
import { request } from "../api.ts";
import { SharedState, useSharedState } from "../shared-state.ts";
import type { Resource } from "../use-resource.ts";
import { contains, type Scope, watchScope } from "./model/access.ts";
import { type Bytes, keyOf, percentEncode } from "./model/bytes.ts";
import { URL_KEY_BYTES_MAX } from "./requests.ts";

export type LiveStatus = "connecting" | "live" | "polling" | "reconnecting";

/** Notifies the components of the keys view that a key has changed. If `key` is absent, any key may have changed. */
export const changes = new SharedState<{ readonly key?: Bytes }>({});

/** Above this rate, the view polls the tree for `OVERLOAD_PAUSE_MS` instead of receiving every event. */
const EVENTS_PER_SECOND_MAX = 1_000;
const OVERLOAD_PAUSE_MS = 15_000;
const POLL_INTERVAL_MS = 1_000;
const RECONNECT_DELAY_MS = 1_000;
/** A watch without an event or a heartbeat for this long is considered broken. */
const SILENCE_TIMEOUT_MS = 30_000;
/** Minimum pause between two reads of the same data. */
const REFRESH_PAUSE_MS = 80;

const isVisible = new SharedState(!document.hidden);
document.addEventListener("visibilitychange", () => isVisible.set(!document.hidden));

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Runs one watch and reports each changed key to the view, until the stream ends or events arrive too fast. */
async function watch(
  scope: Scope,
  signal: AbortSignal,
  onReady: () => void,
): Promise<"ended" | "overloaded"> {
  const connection = new AbortController();
  let silence: number | undefined;
  let second = { startMs: 0, events: 0 };
  const parser = createParser({
    onEvent({ event, data }) {
      if (event === "ready") onReady();
      if (event !== "put" && event !== "delete") return;
      if (++second.events <= EVENTS_PER_SECOND_MAX)
        changes.set({ key: keyOf(JSON.parse(data) as WatchEvent) });
    },
  });
  try {
    const response = await request(
      `/v1/watch/?key=${percentEncode(scope.path)}&keysOnly${scope.isFolder ? "&prefix" : ""}`,
      { signal: AbortSignal.any([signal, connection.signal]) },
    );
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
    while (second.events <= EVENTS_PER_SECOND_MAX) {
      clearTimeout(silence);
      silence = setTimeout(() => connection.abort(), SILENCE_TIMEOUT_MS);
      const { value } = await reader.read();
      if (value === undefined) return "ended";
      if (performance.now() - second.startMs > 1_000) second = { startMs: performance.now(), events: 0 };
      parser.feed(value);
    }
    return "overloaded";
  } catch {
    // The reads that follow report the cause to the user.
    return "ended";
  } finally {
    clearTimeout(silence);
    connection.abort();
  }
}

/**
 * Watches or polls the keys in the tree and the selected key while the component is mounted, so that the view
 * reloads what has changed.
 */
export function useLiveChanges(
  identity: Identity,
  tree: readonly Scope[],
  key: Bytes | undefined,
): LiveStatus {
  const isActive = useSharedState(isVisible);
  const [connection, setConnection] = useState<LiveStatus>("connecting");
  // 1 after the watch of the tree was overloaded, and 2 after the watch of the selected key was too.
  const [overloads, setOverloads] = useState(0);
  const selected = key === undefined ? undefined : { path: key, isFolder: false };
  const wanted = [watchScope(identity, tree, selected), selected][overloads];
  const scope = wanted !== undefined && wanted.path.length <= URL_KEY_BYTES_MAX ? wanted : undefined;
  const isCovered =
    scope !== undefined && [...tree, selected ?? scope].every((each) => contains(scope, each));

  useEffect(() => {
    if (!isActive || scope === undefined) return;
    const controller = new AbortController();
    const onReady = () => {
      setConnection("live");
      changes.set({});
    };
    void (async () => {
      while (!controller.signal.aborted) {
        const end = await watch(scope, controller.signal, onReady);
        if (controller.signal.aborted) return;
        changes.set({});
        if (end === "overloaded") return setOverloads(overloads + 1);
        setConnection("reconnecting");
        await sleep(RECONNECT_DELAY_MS);
      }
    })();
    return () => controller.abort();
  }, [isActive, scope?.path, scope?.isFolder, overloads]);

  useEffect(() => {
    if (overloads === 0) return;
    const timer = setTimeout(() => setOverloads(0), OVERLOAD_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [overloads]);

  useEffect(() => {
    if (!isActive || isCovered) return;
    const timer = setInterval(() => changes.set({}), POLL_INTERVAL_MS);
    return () => clearInterval(timer);
  }, [isActive, isCovered]);

  return isCovered || (scope !== undefined && connection === "reconnecting") ? connection : "polling";
}

/**
 * Returns a function that starts `task`. Calls that arrive while the task runs, or shortly after, are combined
 * into one further run. No run starts after `signal` has aborted.
 */
export function coalesce(task: () => Promise<void>, signal: AbortSignal): () => void {
  let isRunning = false;
  let isRequested = false;
  return async () => {
    isRequested = true;
    if (isRunning) return;
    isRunning = true;
    while (isRequested && !signal.aborted) {
      isRequested = false;
      await task();
      await sleep(REFRESH_PAUSE_MS);
    }
    isRunning = false;
  };
}

/**
 * Loads data about a key, and again after each change to the key. Unlike `useResource`, it lets a load finish
 * before it starts the next, so a key that changes constantly is still shown.
 */
export function useLiveResource<T>(
  key: Bytes,
  load: () => Promise<T>,
  inputs: readonly unknown[] = [],
): Resource<T> {
  const state = useMemo<{ data?: T; error?: Error | undefined }>(() => ({}), [key, ...inputs]);
  const [, setResults] = useState(0);
  useEffect(() => {
    const controller = new AbortController();
    const refresh = coalesce(async () => {
      const result = await load().then(
        (data) => ({ data, error: undefined }),
        (error: Error) => ({ error }),
      );
      Object.assign(state, result);
      setResults((count) => count + 1);
    }, controller.signal);
    refresh();
    const unsubscribe = changes.subscribe(() => {
      if ((changes.value.key ?? key) === key) refresh();
    });
    const retry = setInterval(() => state.error && refresh(), 2 * POLL_INTERVAL_MS);
    return () => {
      controller.abort();
      unsubscribe();
      clearInterval(retry);
    };
  }, [state]);
  return { data: state.data, error: state.error, reload: () => changes.set({}) };
}
