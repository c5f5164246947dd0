/** Holds the data that the dashboard displays, and notifies React when a poll or a key press changes it. */

import type { ClusterModel } from "../../monitor/index.ts";
import type { ClusterLabel } from "../framework/index.ts";
import { initialScreenState, type ScreenAbilities, type ScreenState } from "./screen-state.ts";

import type { StyledLine } from "./styled-line.ts";

export interface Size {
  readonly columns: number;
  readonly rows: number;
}

/** All the data needed to draw the dashboard once. */
export interface ScreenView {
  readonly model: ClusterModel | undefined;
  readonly cluster?: ClusterLabel | undefined;
  readonly state: ScreenState;
  readonly size: Size;
  readonly now: { readonly atMs: number; readonly wallMs: number };
  /** Monotonic time of the next poll of the cluster, or undefined before the first poll. */
  readonly nextSampleAtMs: number | undefined;
  readonly abilities: ScreenAbilities;
  /** The lines of the key browser while it is open. They replace everything below the header. */
  readonly browser?: readonly StyledLine[] | undefined;
}

/**
 * Holds the data that the dashboard currently displays. React subscribes to it with `useSyncExternalStore`.
 */
export class ScreenStore {
  #view: ScreenView;
  readonly #listeners = new Set<() => void>();

  constructor(start: Pick<ScreenView, "cluster" | "size" | "now" | "abilities">) {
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
