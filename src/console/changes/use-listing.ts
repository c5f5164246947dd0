/** Runs the engine's search for the list of the changes view. */

import { useEffect, useMemo, useState } from "preact/hooks";
import { type ChangeSet, ChangeSetReader, selectAll } from "../../undo/index.ts";
import { request } from "../api.ts";
import { changes } from "../keys/live.ts";
import { useSharedState } from "../shared-state.ts";
import { changesUrl, type Filters, toFilter } from "./filters.ts";
import { RestStore } from "./rest-store.ts";

/** Number of sets that the view shows before it offers older changes. */
const PAGE_SETS = 30;

class Listing {
  /** Undefined until the first search has ended. */
  reader: ChangeSetReader | undefined;
  /** The sets to show, and whether the search has found more than these. */
  sets: readonly ChangeSet[] = [];
  hasFoundMore = false;
  /** A reader cannot continue after an error, so a retry needs a new listing. */
  error: unknown;
  isLoading = true;
  readonly controller = new AbortController();
  #complete: ChangeSet[] = [];

  async extend(filters: Filters): Promise<void> {
    this.isLoading = true;
    try {
      const store = new RestStore(request, this.controller.signal);
      const reader = this.reader ?? new ChangeSetReader(store, await selectAll(store, toFilter(filters)));
      const count = this.sets.length + PAGE_SETS;
      this.#complete = this.#complete.concat(await reader.search(count - this.#complete.length));
      const found = [...this.#complete, ...reader.pendingSets()];
      this.reader = reader;
      this.sets = found.slice(0, count);
      this.hasFoundMore = found.length > count;
    } catch (error) {
      this.error = error;
    }
    this.isLoading = false;
  }
}

/** Searches for the first sets, and for further sets at each call of `loadMore`. The search starts again after a write. */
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
    return () => listing.controller.abort();
  }, [listing]);
  return { ...listing, loadMore };
}
