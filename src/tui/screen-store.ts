/** The store that connects the dashboard's polling and input to React. */

import type { ClusterModel } from "../monitor/index.ts";
import { initialScreenState, type ScreenAbilities, type ScreenState } from "./screen-state.ts";

/** Everything needed to draw one frame. */
export interface ScreenView {
  readonly model: ClusterModel | undefined;
  readonly state: ScreenState;
  readonly size: { readonly columns: number; readonly rows: number };
  readonly now: { readonly atMs: number; readonly wallMs: number };
  /** Monotonic time of the next sample, or undefined before the first sample. */
  readonly nextSampleAtMs: number | undefined;
  readonly abilities: ScreenAbilities;
}

/** Holds the current view. React subscribes to it with `useSyncExternalStore`. */
export class ScreenStore {
  #view: ScreenView;
  readonly #listeners = new Set<() => void>();

  constructor(start: Pick<ScreenView, "size" | "now" | "abilities">) {
    this.#view = { ...start, model: undefined, state: initialScreenState, nextSampleAtMs: undefined };
  }

  readonly get = (): ScreenView => this.#view;

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };

  set(change: Partial<ScreenView>): void {
    this.#view = { ...this.#view, ...change };
    for (const listener of this.#listeners) listener();
  }
}
