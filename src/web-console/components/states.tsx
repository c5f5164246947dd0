/** What a view shows instead of data, or above it: loading, empty, forbidden, disconnected and failed. */

import type { ComponentChildren } from "preact";
import { ApiError, DisconnectedError, hasCode } from "../api.ts";
import { Button, type Tone } from "./controls.tsx";
import { Icon, type IconName } from "./icon.tsx";

/** Formats one of the server's messages as a sentence, with a capital letter and a full stop. */
export function sentence(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1) + (/(^|[.!?])$/.test(text) ? "" : ".");
}

export function LoadingState({ label = "Loading…" }: { readonly label?: string }) {
  return (
    <div class="state state-loading" role="status">
      <span class="spinner" />
      <p>{label}</p>
    </div>
  );
}

interface EmptyStateProps {
  readonly title: string;
  readonly icon?: IconName;
  readonly action?: ComponentChildren;
  readonly children?: ComponentChildren;
}

/** Explains why there is nothing to show. */
export function EmptyState({ title, icon = "info", action, children }: EmptyStateProps) {
  return (
    <div class="state" role="status">
      <span class="state-icon">
        <Icon name={icon} />
      </span>
      <p class="state-title">{title}</p>
      {children && <p>{children}</p>}
      {action}
    </div>
  );
}

const DOCTOR_HINT = 'If this continues, run "metastore doctor".';

/** The member's hint lists the remedies for every kind of quota, but only its message says which one is full. */
function describeQuota({ message }: ApiError): string {
  const remedy = /at most \d+ bytes of history/.test(message)
    ? 'An administrator can free the history with "metastore compact now", or raise'
    : "Delete keys under that prefix, or have an administrator raise";
  return `${sentence(message)} ${remedy} the limit with "metastore quota set".`;
}

function describe(error: unknown): string {
  if (hasCode(error, "quota-exceeded")) return describeQuota(error);
  // The server's hint for a timeout is about the outcome of a write, even if the request was a read.
  if (hasCode(error, "timeout") && error.problem.outcome === undefined)
    return `${sentence(error.message)} The cluster may have no leader or be overloaded. ${DOCTOR_HINT}`;
  if (hasCode(error, "timeout") || hasCode(error, "no-leader"))
    return `${sentence(error.message)} ${sentence(error.problem.hint)} ${DOCTOR_HINT}`;
  if (error instanceof ApiError) return `${sentence(error.problem.detail)} ${sentence(error.problem.hint)}`;
  return sentence(error instanceof Error ? error.message : String(error));
}

interface ErrorStateProps {
  readonly error: unknown;
  /** Explains which permission is missing, if the error is a 403 response. */
  readonly forbidden?: ComponentChildren;
  readonly onRetry?: () => void;
}

/**
 * Shows why data could not be loaded: permission was denied, the member is unreachable, or the request failed
 * for another reason.
 */
export function ErrorState({ error, forbidden, onRetry }: ErrorStateProps) {
  const retry = onRetry && <Button onClick={onRetry}>Retry</Button>;
  if (error instanceof DisconnectedError) {
    return (
      <EmptyState title="Cannot reach the member" icon="offline" action={retry}>
        {location.host} is not responding. Check that the member is running, or open the console of another
        member.
      </EmptyState>
    );
  }
  if (error instanceof ApiError && error.problem.status === 403) {
    return (
      <EmptyState title="Permission denied" icon="lock">
        {forbidden ?? "Your roles do not allow you to see this."}
      </EmptyState>
    );
  }
  return (
    <EmptyState title="The request failed" icon="alert" action={retry}>
      {describe(error)}
    </EmptyState>
  );
}

interface NoticeProps {
  readonly tone?: Tone;
  readonly icon?: IconName;
  readonly children: ComponentChildren;
}

/** A message in a coloured box. Screen readers announce it when it appears. */
export function Notice({ tone = "accent", icon, children }: NoticeProps) {
  const isProblem = tone === "bad" || tone === "warning";
  return (
    <div class={`notice tone-${tone}`} role={isProblem ? "alert" : "status"}>
      <Icon name={icon ?? (isProblem ? "alert" : "info")} />
      <div>{children}</div>
    </div>
  );
}

/** Reports a failed request next to content that stays visible, such as a form. */
export function ErrorNotice({ error }: { readonly error: unknown }) {
  return <Notice tone="bad">{describe(error)}</Notice>;
}
