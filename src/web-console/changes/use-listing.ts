/** Runs the engine's search for the list of the changes view. */

import { useEffect, useMemo, useState } from "preact/hooks";
import {
  type ChangeSet,
  ChangeSetReader,
  type Selection,
  selectAll,
  selectChoice,
} from "../../undo/index.ts";
import { request } from "../api.ts";
import { changes } from "../keys/live.ts";
import { useSharedState } from "../shared-state.ts";
import { changesUrl, choiceOf, type Filters, toFilter } from "./filters.ts";
import { failureOf, RestStore } from "./rest-store.ts";

/** Number of sets that the view shows before it offers older changes. */
const PAGE_SETS = 30;
const RETRY_INTERVAL_MS = 2_000;

function select(store: RestStore, filters: Filters): Promise<Selection> {
  if (filters.id === undefined) return selectAll(store, toFilter(filters));
  return selectChoice(store, { ...choiceOf(filters.id), isListed: true });
}

class Listing {
  /** Undefined until the first search has ended. */
  reader: ChangeSetReader | undefined;
  /** The sets to show, and whether the search has found more than these. */
  sets: readonly ChangeSet[] = [];
  hasFoundMore = false;
  /** The failure of the last search. It stays while the search is repeated. */
  error: unknown;
  isLoading = true;
  readonly controller = new AbortController();
  #complete: ChangeSet[] = [];
  #selection: Selection | undefined;

  async extend(filters: Filters): Promise<void> {
    this.isLoading = true;
    try {
      const store = new RestStore(request, this.controller.signal);
      const selection = this.#selection ?? (await select(store, filters));
      // A reader cannot continue after an error. A new one for the same selection finds the same sets first.
      if (this.error !== undefined) this.#complete = [];
      const reader = (this.error === undefined && this.reader) || new ChangeSetReader(store, selection);
      const count = this.sets.length + PAGE_SETS;
      this.#complete = this.#complete.concat(await reader.search(count - this.#complete.length));
      const found = [...this.#complete, ...reader.pendingSets()];
      this.reader = reader;
      this.#selection = selection;
      this.error = undefined;
      this.sets = found.slice(0, count);
      this.hasFoundMore = found.length > count;
    } catch (error) {
      this.error = error;
    }
    this.isLoading = false;
  }
}

/** Searches for the first sets, and for further sets at each call of `loadMore`. The search starts again after a write, and is repeated during an outage. */
export function useListing(filters: Filters) {
  const listing = useMemo(() => new Listing(), [changesUrl(filters), useSharedState(changes)]);
  const [, setRenders] = useState(0);
  const render = () => setRenders((count) => count + 1);
  const loadMore = () => {
    void listing.extend(filters).then(render);
    render();
  };
  useEffect(() => {
    loadMore();
    const retry = setInterval(() => {
      const { error, isLoading } = listing;
      if (!isLoading && error !== undefined && failureOf(error).kind === "temporary") loadMore();
    }, RETRY_INTERVAL_MS);
    return () => {
      listing.controller.abort();
      clearInterval(retry);
    };
  }, [listing]);
  return { ...listing, loadMore };
}
