/** Holds state that lives outside the component tree, such as the URL and the connection status. */

import { useLayoutEffect, useState } from "preact/hooks";

/** A value whose changes re-render the components that read it with {@link useSharedState}. */
export class SharedState<T> {
  readonly #listeners = new Set<() => void>();
  #value: T;

  constructor(value: T) {
    this.#value = value;
  }

  get value(): T {
    return this.#value;
  }

  set(value: T): void {
    if (Object.is(value, this.#value)) return;
    this.#value = value;
    for (const listener of this.#listeners) listener();
  }

  /** Calls `listener` after each change, until the returned function is called. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}

/** Returns the current value of a store, and re-renders the component when the value changes. */
export function useSharedState<T>(store: SharedState<T>): T {
  const [, setRendered] = useState(store.value);
  useLayoutEffect(() => {
    const update = () => setRendered(() => store.value);
    update();
    return store.subscribe(update);
  }, [store]);
  return store.value;
}
