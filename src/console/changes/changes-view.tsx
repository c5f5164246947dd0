/** The changes view: the change sets among the keys that the user may read, newest first. */

import { useEffect, useMemo, useState } from "preact/hooks";
import { countText } from "../../lib/text/format.ts";
import { meetsConditions } from "../../undo/change-list.ts";
import { type ChangeSet, RepetitionFilter } from "../../undo/index.ts";
import {
  Button,
  EmptyState,
  ErrorNotice,
  ErrorState,
  LoadingState,
  PageHeader,
} from "../components/index.ts";
import { PlainText } from "../keys/display.tsx";
import { changes } from "../keys/live.ts";
import { OmissionNotices } from "../keys/omissions.tsx";
import { Time } from "../keys/stamp.tsx";
import { Link } from "../router.tsx";
import { useSharedState } from "../shared-state.ts";
import { ChangeSetEntry } from "./change-set.tsx";
import { FilterBar, useFilters } from "./filter-bar.tsx";
import { changesUrl, extendListing, type Filters, type Listing } from "./requests.ts";
import { UndoDialog } from "./undo-dialog.tsx";

/** Number of sets that the view looks for before it offers older changes. */
const PAGE_SETS = 30;
const PAGE_SETS_MAX = 100;
/** Maximum number of requests in that search. Each takes up to about a second. */
const PAGE_REQUESTS_MAX = 20;

export function ChangesView() {
  const filters = useFilters();
  const [undoing, setUndoing] = useState<{ set: ChangeSet; filters: Filters }>();
  const refresh = (
    <Button icon="refresh" onClick={() => changes.set({})}>
      Refresh
    </Button>
  );
  return (
    <>
      <PageHeader title="Changes" actions={refresh} />
      <div class="card changes">
        <FilterBar filters={filters} />
        <ChangeSets filters={filters} onUndo={(set) => setUndoing({ set, filters })} />
      </div>
      {undoing && <UndoDialog {...undoing} onClose={() => setUndoing(undefined)} />}
    </>
  );
}

/** Returns the sets to list. Unless the user has chosen an author, most of the small sets of a periodic writer are hidden. */
function shownSets(listing: Listing | undefined, filters: Filters) {
  const repetitions = new RepetitionFilter();
  const sets = (listing?.sets ?? []).filter(
    (set) => meetsConditions(set, filters) && (Boolean(filters.author) || repetitions.shows(set)),
  );
  return { sets, hiddenCounts: repetitions.hiddenCounts };
}

interface Search {
  listing?: Listing;
  error?: unknown;
  isLoading: boolean;
}

/** Searches for the first sets, and for further sets at each call of `loadMore`. The search starts again after a write. */
function useSearch(filters: Filters): Search & { loadMore(): void } {
  const state = useMemo<Search>(() => ({ isLoading: true }), [changesUrl(filters), useSharedState(changes)]);
  const [, setRenders] = useState(0);
  const [pageCount, setPageCount] = useState(0);
  useEffect(() => {
    const controller = new AbortController();
    const update = (fields: Partial<Search>) => {
      if (controller.signal.aborted) return;
      Object.assign(state, fields);
      setRenders((count) => count + 1);
    };
    // Partial sets do not count, so the search continues past a program that never pauses.
    const foundCount = () => shownSets(state.listing, filters).sets.filter((set) => !set.isPartial).length;
    const load = async () => {
      update({ isLoading: true, error: undefined });
      const wantedCount = foundCount() + PAGE_SETS;
      for (let count = 0; count < PAGE_REQUESTS_MAX && foundCount() < wantedCount; count++) {
        // The pages grow if their sets turn out to be hidden.
        const limit = count === 0 ? PAGE_SETS : PAGE_SETS_MAX;
        const listing = await extendListing(filters, state.listing, limit, controller.signal);
        update({ listing });
        if (listing.next === undefined) return;
      }
    };
    void load().then(
      () => update({ isLoading: false }),
      (error) => update({ isLoading: false, error }),
    );
    return () => controller.abort();
  }, [state, pageCount]);
  return { ...state, loadMore: () => setPageCount(pageCount + 1) };
}

function ChangeSets({
  filters,
  onUndo,
}: {
  readonly filters: Filters;
  readonly onUndo: (set: ChangeSet) => void;
}) {
  const { listing, error, isLoading, loadMore } = useSearch(filters);
  if (listing === undefined) {
    const forbidden = "Your roles do not allow you to read any key here.";
    return error ? <ErrorState error={error} forbidden={forbidden} onRetry={loadMore} /> : <LoadingState />;
  }
  const { next, leasedCount } = listing;
  const { sets, hiddenCounts } = shownSets(listing, filters);
  return (
    <>
      <div class="changes-omissions">
        <OmissionNotices omissions={listing} />
      </div>
      {sets.map((set) => (
        <ChangeSetEntry key={set.to} set={set} prefix={filters.prefix} onUndo={() => onUndo(set)} />
      ))}
      {sets.length === 0 && next === undefined && <EmptyState title="No matching changes" icon="search" />}
      <div class="changes-end">
        {error !== undefined && <ErrorNotice error={error} />}
        {next !== undefined && (
          <Button isBusy={isLoading} onClick={loadMore}>
            Older changes
          </Button>
        )}
        <p class="small muted" role="status">
          <SearchEnd listing={listing} since={filters.since} />
        </p>
        {[...hiddenCounts].map(([author, count]) => (
          <p key={author} class="small muted">
            Not listed:{" "}
            <Link href={changesUrl({ ...filters, author })}>
              {countText(count, "more small change set")} by <PlainText text={author} />
            </Link>
          </p>
        ))}
        {leasedCount > 0 && (
          <p class="small muted">
            Not listed: {countText(leasedCount, "change")} to keys with leases, such as locks and
            registrations.
          </p>
        )}
      </div>
    </>
  );
}

/** Says how far back the search has reached, and whether anything older can be read. */
function SearchEnd({ listing, since }: { readonly listing: Listing; readonly since: string | undefined }) {
  const { next, compactRevision, searchedTime, startTime } = listing;
  const at = (time: string | undefined, revision = 1) =>
    time ? <Time stamp={{ time }} /> : `revision ${revision}`;
  if (next !== undefined) return <>Searched back to {at(searchedTime, next)}.</>;
  if (compactRevision === undefined)
    return since ? <>Searched back to {at(since)}.</> : <>The history starts at {at(startTime)}.</>;
  return (
    <>
      The readable history starts at {at(startTime, compactRevision)}. Older changes are no longer kept.
      "metastore export" reads an older state from an archive or a backup.
    </>
  );
}
