/** The root component. It determines the user, and shows the sign-in form or the view that the URL selects. */

import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Identity } from "../lib/api/rest-types.ts";
import { ApiError, credentials, hasCode, isConnected, request, requestJson } from "./api.ts";
import { ChangesView } from "./changes/changes-view.tsx";
import { Undos } from "./changes/undos.tsx";
import { ClusterView } from "./cluster/cluster-view.tsx";
import {
  Button,
  EmptyState,
  ErrorNotice,
  ErrorState,
  Field,
  LoadingState,
  Notice,
  QuorumAdvice,
} from "./components/index.ts";
import { KeysView } from "./keys/keys-view.tsx";
import { PendingWrite } from "./keys/write-dialog.tsx";
import { Layout, type Tab } from "./layout.tsx";
import { LeasesView } from "./leases/leases-view.tsx";
import { Link, navigate, useRoute } from "./router.tsx";
import { SessionContext } from "./session.ts";
import { useSharedState } from "./shared-state.ts";
import { RevocationNotice } from "./sign-out.tsx";
import { useResource } from "./use-resource.ts";

const views = [
  { path: "/ui/cluster", title: "Cluster", icon: "cluster", View: ClusterView },
  { path: "/ui/keys", title: "Keys", icon: "key", View: KeysView },
  { path: "/ui/changes", title: "Changes", icon: "history", View: ChangesView },
  { path: "/ui/leases", title: "Leases", icon: "clock", View: LeasesView },
] as const satisfies readonly (Tab & { View: unknown })[];

/** Interval at which the current user and its permissions are reloaded, to detect changes and an expired token. */
const IDENTITY_INTERVAL_MS = 10_000;
/** Interval between requests while the member does not respond, to detect when it is back. */
const RECONNECT_INTERVAL_MS = 1_000;

export function App() {
  const { token, isExpired } = useSharedState(credentials);
  const intervalMs = useSharedState(isConnected) ? IDENTITY_INTERVAL_MS : RECONNECT_INTERVAL_MS;
  const me = useResource((signal) => requestJson<Identity>("/v1/auth/me", { signal }), [token], intervalMs);
  const identity = useMemo(() => me.data, [JSON.stringify(me.data)]);
  if (identity === undefined) {
    return (
      <Layout>{me.error ? <ErrorState error={me.error} onRetry={me.reload} /> : <LoadingState />}</Layout>
    );
  }
  if (identity.authEnabled && identity.user === undefined) {
    return (
      <Layout>
        <SignIn isExpired={isExpired} />
      </Layout>
    );
  }
  return <Views key={identity.user} identity={identity} />;
}

function Views({ identity }: { readonly identity: Identity }) {
  const { path } = useRoute();
  const [isEditing, setEditing] = useState(false);
  const session = useMemo(() => ({ identity, isEditing, setEditing }), [identity, isEditing]);
  const isStart = path === "/ui" || path === "/ui/";
  const view = views.find((each) => each.path === path);
  useEffect(() => {
    if (isStart) navigate("/ui/cluster", { replace: true });
    document.title = view ? `${view.title} · MetaStore` : "MetaStore";
  }, [path]);
  return (
    <SessionContext.Provider value={session}>
      <Layout tabs={views} session={session}>
        <Undos />
        <PendingWrite />
        {view && <view.View />}
        {!view && !isStart && (
          <EmptyState title="Page not found" icon="search">
            The console has no page at this address. <Link href="/ui">Go to the start page</Link>.
          </EmptyState>
        )}
      </Layout>
    </SessionContext.Provider>
  );
}

function SignIn({ isExpired }: { readonly isExpired: boolean }) {
  const form = useRef<HTMLFormElement>(null);
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();
  useLayoutEffect(() => {
    document.title = "Sign in · MetaStore";
    form.current?.querySelector("input")?.focus();
  }, []);
  const submit = async (event: Event) => {
    event.preventDefault();
    if (isBusy) return;
    setBusy(true);
    setError(undefined);
    try {
      const { token } = await requestJson<{ token: string }>("/v1/auth/token", {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify(Object.fromEntries(new FormData(form.current!))),
      });
      credentials.set({ token, isExpired: false });
    } catch (failure) {
      setError(failure);
    } finally {
      setBusy(false);
    }
  };
  const isRejected = error instanceof ApiError && error.problem.status === 401;
  const hasNoQuorum = hasCode(error, "no-leader");
  // The check needs a quorum but no token. Its success ends the advice.
  const { data: readiness } = useResource(
    async (signal) => (hasNoQuorum ? await request("/readyz/linearizable_read", { signal }) : undefined),
    [error],
    hasNoQuorum ? RECONNECT_INTERVAL_MS : undefined,
  );
  useEffect(() => readiness && setError(undefined), [readiness]);
  return (
    <form ref={form} class="card sign-in" method="post" onSubmit={submit}>
      <div>
        <h1>Sign in</h1>
        <p class="muted">Authentication is enabled on this cluster.</p>
      </div>
      <RevocationNotice />
      {isExpired && error === undefined && <Notice>Your session has expired. Sign in again.</Notice>}
      {isRejected && <Notice tone="bad">The user name or password is incorrect.</Notice>}
      {hasNoQuorum && <QuorumAdvice />}
      {!isRejected && !hasNoQuorum && error !== undefined && <ErrorNotice error={error} />}
      <Field label="User name">
        <input class="input" name="name" autocomplete="username" autocapitalize="none" required />
      </Field>
      <Field label="Password">
        <input class="input" name="password" type="password" autocomplete="current-password" />
      </Field>
      <Button type="submit" variant="primary" isBusy={isBusy}>
        Sign in
      </Button>
      {!isSecureContext && (
        <Notice tone="warning">This connection does not use TLS, so the password is sent unencrypted.</Notice>
      )}
    </form>
  );
}
