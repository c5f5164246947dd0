/** Signs the user out, which also revokes the token on all members. */

import { useState } from "preact/hooks";
import { credentials, hasCode, request } from "./api.ts";
import { isUndoing } from "./changes/undo-runs.ts";
import { Button, Dialog, Notice, sentence } from "./components/index.ts";
import { SharedState, useSharedState } from "./shared-state.ts";

/** The revocation of the last token, unless it has succeeded. It is pending if it has no `error`. */
const revocation = new SharedState<{ readonly token: string; readonly error?: Error } | undefined>(undefined);

/** The button that signs out. It asks first if that would stop an undo. */
export function SignOutButton() {
  const [isAsking, setAsking] = useState(false);
  const cancel = () => setAsking(false);
  const actions = (
    <>
      <Button onClick={cancel}>Cancel</Button>
      <Button variant="danger" onClick={signOut}>
        Stop and sign out
      </Button>
    </>
  );
  return (
    <>
      <Button
        variant="ghost"
        icon="signOut"
        label="Sign out"
        onClick={() => (isUndoing() ? setAsking(true) : signOut())}
      />
      {isAsking && (
        <Dialog title="Sign out?" actions={actions} onClose={cancel}>
          <p>
            An undo is still writing. Signing out stops it. To continue it later, sign in again in this tab.
          </p>
        </Dialog>
      )}
    </>
  );
}

/** Discards the token immediately, so that the tab is signed out even if the cluster is down. */
function signOut(): void {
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
