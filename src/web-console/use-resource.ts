/** Loads data for a view, and optionally reloads it at an interval. */

import { useEffect, useMemo, useState } from "preact/hooks";

export interface Resource<T> {
  /** The result of the last successful load. It is kept if a later load fails. */
  readonly data: T | undefined;
  /** The failure of the last load, or undefined if it succeeded. */
  readonly error: Error | undefined;
  /** Loads the data again immediately. */
  reload(): void;
}

/**
 * Calls `load` when the component mounts and when `inputs` change, which also discards the previous data.
 * With `intervalMs`, it calls `load` again that long after each result. `load` gets a signal that aborts
 * when its result is no longer needed.
 */
export function useResource<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  intervalMs?: number,
): Resource<T> {
  // Each set of inputs has its own state, so that a render never shows the data of other inputs.
  const state = useMemo<{ data?: T; error?: Error | undefined }>(() => ({}), [...inputs]);
  const [, setResults] = useState(0);
  const [reloads, setReloads] = useState(0);
  useEffect(() => {
    const controller = new AbortController();
    let timer: number | undefined;
    const run = async () => {
      const result = await load(controller.signal).then(
        (data) => ({ data, error: undefined }),
        (error: Error) => ({ error }),
      );
      if (controller.signal.aborted) return;
      Object.assign(state, result);
      setResults((count) => count + 1);
      if (intervalMs !== undefined) timer = setTimeout(run, intervalMs);
    };
    void run();
    return () => {
      controller.abort();
      clearTimeout(timer);
    };
  }, [state, reloads, intervalMs]);
  return { data: state.data, error: state.error, reload: () => setReloads((count) => count + 1) };
}
