/** The changes view: the change sets among the keys that the user may read, newest first. */

import { countText } from "../../lib/text/format.ts";
import type { ChangeSetReader } from "../../undo/index.ts";
import { Button, EmptyState, ErrorState, LoadingState, PageHeader } from "../components/index.ts";
import { changes } from "../keys/live.ts";
import { OmissionNotices, toOmissions } from "../keys/omissions.tsx";
import { Time } from "../keys/stamp.tsx";
import { Link } from "../router.tsx";
import { BusyKeys } from "./busy-keys.tsx";
import { ChangeSetEntry } from "./change-set.tsx";
import { FilterBar, useFilters } from "./filter-bar.tsx";
import { changesUrl, type Filters, problemsOf } from "./filters.ts";
import { subjectOfRuns, subjectOfSet } from "./subject.tsx";
import { showPlan } from "./undo-runs.ts";
import { useListing } from "./use-listing.ts";

const refresh = () => changes.set({});

export function ChangesView() {
  const filters = useFilters();
  const [problem] = problemsOf(filters);
  return (
    <>
      <PageHeader
        title="Changes"
        actions={
          <Button icon="refresh" onClick={refresh}>
            Refresh
          </Button>
        }
      />
      <div class="card changes">
        {filters.id === undefined ? (
          <FilterBar filters={filters} />
        ) : (
          <p class="changes-filters">
            <span class="muted">This link shows one entry.</span>
            <Link href={changesUrl({ prefix: "" })}>Show all changes</Link>
          </p>
        )}
        {problem ? (
          <EmptyState title={problem.title} icon="alert">
            {problem.advice}
          </EmptyState>
        ) : (
          <ChangeSets filters={filters} />
        )}
      </div>
    </>
  );
}

function ChangeSets({ filters }: { readonly filters: Filters }) {
  const { reader, sets, hasFoundMore, error, isLoading, loadMore } = useListing(filters);
  const failure = error !== undefined && (
    <ErrorState
      error={error}
      forbidden="Your roles do not allow you to read any key here."
      onRetry={refresh}
    />
  );
  if (reader === undefined) return failure || <LoadingState />;
  const { missing, isDone, unstampedCount, grouper } = reader;
  const { runs } = grouper.busy;
  return (
    <>
      <div class="changes-omissions">
        <OmissionNotices omissions={toOmissions(missing.gaps, missing.excluded)} />
      </div>
      <BusyKeys runs={runs} onUndo={(groups) => showPlan(subjectOfRuns(groups, filters))} />
      {sets.map((set) => (
        <ChangeSetEntry key={set.id} set={set} onUndo={() => showPlan(subjectOfSet(set, filters))} />
      ))}
      {sets.length + runs.length === 0 && isDone && <EmptyState title="No matching changes" icon="search" />}
      <div class="changes-end">
        {failure ||
          ((hasFoundMore || !isDone) && (
            <Button isBusy={isLoading} onClick={loadMore}>
              Older changes
            </Button>
          ))}
        <p class="small muted" role="status">
          {!hasFoundMore && filters.id === undefined && <SearchEnd reader={reader} since={filters.since} />}
        </p>
        {grouper.leasedCount > 0 && (
          <p class="small muted">
            Not listed: {countText(grouper.leasedCount, "change")} to keys with leases, such as locks and
            registrations
            {grouper.hasLeftOutKubernetes && ", and to Kubernetes' pods, status and other routine data"}.
          </p>
        )}
        {unstampedCount > 0 && (
          <p class="small muted">
            Not listed: {countText(unstampedCount, "change")} whose author or time is not recorded.
          </p>
        )}
      </div>
    </>
  );
}

/** Says how far back the search has reached, and whether anything older can be read. */
function SearchEnd({
  reader,
  since,
}: {
  readonly reader: ChangeSetReader;
  readonly since: string | undefined;
}) {
  const { isDone, oldest, missing } = reader;
  const at = (time: string | undefined, revision = 1) =>
    time ? <Time stamp={{ time }} /> : `revision ${revision}`;
  if (!isDone)
    return oldest ? (
      <>Searched back to {at(oldest.stamp.time, oldest.revision)}.</>
    ) : (
      <>The search has found nothing so far.</>
    );
  const start = missing.gaps.find(({ isStart }) => isStart);
  if (start === undefined)
    return since ? <>Searched back to {at(since)}.</> : <>Searched the whole history.</>;
  const startTime = start.toTimeMs > 0 ? new Date(start.toTimeMs).toISOString() : undefined;
  if (start.isBeforeGrant)
    return (
      <>The changes up to {at(startTime, start.to)} are left out for the keys that you were given later.</>
    );
  return (
    <>
      The readable history starts at {at(startTime, start.to + 1)}. Older changes are no longer kept.
      "metastore export" reads an older state from an archive or a backup.
    </>
  );
}
