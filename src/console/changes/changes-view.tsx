/** The changes view: the revisions that changed keys under a prefix, newest first. */

import { useEffect, useMemo, useState } from "preact/hooks";
import type { ChangeFilter, ChangeList, RevisionSummary } from "../../lib/api/rest-types.ts";
import {
  Button,
  EmptyState,
  ErrorNotice,
  ErrorState,
  LoadingState,
  PageHeader,
} from "../components/index.ts";
import { Choice, KeyText } from "../keys/display.tsx";
import { changes } from "../keys/live.ts";
import { rootOf } from "../keys/model/access.ts";
import type { Bytes } from "../keys/model/bytes.ts";
import { joinOmissions, OmissionNotices } from "../keys/omissions.tsx";
import { usePlace } from "../keys/place.ts";
import { Search } from "../keys/search.tsx";
import { Link, navigate, useRoute } from "../router.tsx";
import { useSession } from "../session.ts";
import { useSharedState } from "../shared-state.ts";
import { changesUrl, listChanges } from "./requests.ts";
import { RevertDialog } from "./revert-dialog.tsx";
import { Revision } from "./revision.tsx";

const PAGE_REVISIONS = 30;
/** Maximum number of requests for one page. Each searches a limited part of the history. */
const PAGE_REQUESTS_MAX = 20;

const filters = [
  { value: "all", title: "All" },
  { value: "deletions", title: "Deletions" },
] as const;

export function ChangesView() {
  const { identity, isEditing } = useSession();
  const { prefix = "" } = usePlace();
  const wanted = new URLSearchParams(useRoute().query).get("filter");
  const filter = filters.find(({ value }) => value === wanted)?.value ?? "all";
  const [reverting, setReverting] = useState<{ summary: RevisionSummary; prefix: Bytes }>();
  const root = rootOf(identity, prefix);
  const readable = typeof root === "string" ? [] : root.filter(({ isFolder }) => isFolder);
  // A user that may read one prefix sees its changes without having to choose it.
  const shown = readable.length === 1 ? readable[0]!.path : prefix;
  const refresh = (
    <Button icon="refresh" onClick={() => changes.set({})}>
      Refresh
    </Button>
  );
  return (
    <>
      <PageHeader title="Changes" actions={refresh} />
      <div class="card changes">
        <div class="changes-filters">
          <Search
            prefix={prefix}
            onSearch={(next) => navigate(changesUrl(next, filter), { replace: true })}
          />
          <Choice
            label="Changes to list"
            options={filters}
            value={filter}
            onChange={(next) => navigate(changesUrl(prefix, next), { replace: true })}
          />
          <p class="small muted">
            {shown !== prefix && (
              <>
                Your roles limit this list to <KeyText bytes={shown} />.{" "}
              </>
            )}
            {!isEditing && "To revert a change, switch on edit mode."}
          </p>
        </div>
        {readable.length > 1 ? (
          <EmptyState title="Choose a prefix" icon="lock">
            Your roles allow you to see the changes under:
            {readable.map(({ path }) => (
              <Link key={path} class="changes-prefix" href={changesUrl(path, filter)}>
                <KeyText bytes={path} />
              </Link>
            ))}
          </EmptyState>
        ) : (
          <Revisions
            prefix={shown}
            filter={filter}
            onRevert={isEditing ? (summary) => setReverting({ summary, prefix: shown }) : undefined}
          />
        )}
      </div>
      {reverting && <RevertDialog {...reverting} onClose={() => setReverting(undefined)} />}
    </>
  );
}

interface Listing {
  /** All pages so far, with the `next` and `compactRevision` of the last. */
  list?: ChangeList;
  error?: unknown;
  isLoading: boolean;
}

/** Loads the first page, and a further page at each call of `loadMore`. The list starts again after a write. */
function useListing(prefix: Bytes, filter: ChangeFilter): Listing & { loadMore(): void } {
  const state = useMemo<Listing>(() => ({ isLoading: true }), [prefix, filter, useSharedState(changes)]);
  const [, setRenders] = useState(0);
  const [pageCount, setPageCount] = useState(0);
  useEffect(() => {
    let isCurrent = true;
    const set = (fields: Partial<Listing>) => {
      if (!isCurrent) return;
      Object.assign(state, fields);
      setRenders((count) => count + 1);
    };
    const load = async () => {
      set({ isLoading: true, error: undefined });
      for (
        let [requests, left] = [0, PAGE_REVISIONS];
        isCurrent && left > 0 && requests < PAGE_REQUESTS_MAX;
      ) {
        const page = await listChanges(prefix, filter, state.list?.next, left);
        const revisions = [...(state.list?.revisions ?? []), ...page.revisions];
        set({ list: { ...page, ...joinOmissions(state.list, page), revisions } });
        if (page.next === undefined) return;
        left -= page.revisions.length;
        requests++;
      }
    };
    void load().then(
      () => set({ isLoading: false }),
      (error) => set({ isLoading: false, error }),
    );
    return () => {
      isCurrent = false;
    };
  }, [state, pageCount]);
  return { ...state, loadMore: () => setPageCount(pageCount + 1) };
}

interface RevisionsProps {
  readonly prefix: Bytes;
  readonly filter: ChangeFilter;
  /** Absent if the console is read-only. */
  readonly onRevert: ((summary: RevisionSummary) => void) | undefined;
}

function Revisions({ prefix, filter, onRevert }: RevisionsProps) {
  const { list, error, isLoading, loadMore } = useListing(prefix, filter);
  if (list === undefined) {
    const forbidden =
      "Your roles do not allow you to read all keys under this prefix. Enter a longer prefix.";
    return error ? <ErrorState error={error} forbidden={forbidden} onRetry={loadMore} /> : <LoadingState />;
  }
  const { revisions, next, compactRevision } = list;
  return (
    <>
      <div class="changes-omissions">
        <OmissionNotices omissions={list} />
      </div>
      {revisions.map((summary) => (
        <Revision
          key={summary.revision}
          summary={summary}
          prefix={prefix}
          onRevert={onRevert && (() => onRevert(summary))}
        />
      ))}
      {revisions.length === 0 && next === undefined && (
        <EmptyState title="No matching changes" icon="search" />
      )}
      <div class="changes-end">
        {error !== undefined && <ErrorNotice error={error} />}
        {next !== undefined && (
          <Button isBusy={isLoading} onClick={loadMore}>
            Older changes
          </Button>
        )}
        <p class="small muted" role="status">
          {next !== undefined
            ? `Searched back to revision ${next}.`
            : compactRevision === undefined
              ? "This is the start of the history."
              : `The history ends here. Changes before revision ${compactRevision} are no longer kept. "metastore export" reads an older state from an archive or a backup.`}
        </p>
      </div>
    </>
  );
}
