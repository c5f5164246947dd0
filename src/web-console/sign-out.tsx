/** Signs the user out, which also revokes the token on all members. */

import { credentials, hasCode, request } from "./api.ts";
import { Button, Notice, sentence } from "./components/index.ts";
import { SharedState, useSharedState } from "./shared-state.ts";

/** The revocation of the last token, unless it has succeeded. It is pending if it has no `error`. */
const revocation = new SharedState<{ readonly token: string; readonly error?: Error } | undefined>(undefined);

/** Discards the token immediately, so that the tab is signed out even if the cluster is down. */
export function signOut(): void {
  const { token } = credentials.value;
  credentials.set({ token: undefined, isExpired: false });
  if (token !== undefined) void revoke(token);
}

async function revoke(token: string): Promise<void> {
  revocation.set({ token });
  try {
    // With `keepalive`, the request is sent even if the user closes the tab.
    await request("/v1/auth/token", {
      method: "DELETE",
      headers: { Authorization: `Bearer ${token}` },
      keepalive: true,
    });
    revocation.set(undefined);
  } catch (error) {
    const isInvalid = hasCode(error, "unauthenticated") || hasCode(error, "auth-not-enabled");
    revocation.set(isInvalid ? undefined : { token, error: error as Error });
  }
}

/** Tells the user in the sign-in form if the last token may still be valid. */
export function RevocationNotice() {
  const current = useSharedState(revocation);
  if (current === undefined) return null;
  const { token, error } = current;
  if (error === undefined) return <Notice tone="neutral">Signing out…</Notice>;
  return (
    <Notice tone="warning">
      <p>
        <strong>This tab is signed out, but its token is not revoked.</strong> {sentence(error.message)} A
        copy of the token works until it expires.
      </p>
      <Button onClick={() => revoke(token)}>Retry</Button>
    </Notice>
  );
}
