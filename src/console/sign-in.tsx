/** The sign-in form, which exchanges a user name and password for a token. */

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { ApiError, credentials, requestJson } from "./api.ts";
import { Button, ErrorNotice, Field, Notice } from "./components/index.ts";

export function SignIn({ isExpired }: { readonly isExpired: boolean }) {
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
  return (
    <form ref={form} class="card sign-in" method="post" onSubmit={submit}>
      <div>
        <h1>Sign in</h1>
        <p class="muted">Authentication is enabled on this cluster.</p>
      </div>
      {isExpired && error === undefined && <Notice>Your session has expired. Sign in again.</Notice>}
      {isRejected && <Notice tone="bad">The user name or password is incorrect.</Notice>}
      {!isRejected && error !== undefined && <ErrorNotice error={error} />}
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
