/** The frame around every view: navigation, the edit switch, the theme, the user and the connection status. */

import type { ComponentChildren } from "preact";
import { credentials, isConnected } from "./api.ts";
import { Button, Icon, type IconName, Notice } from "./components/index.ts";
import { Link, useRoute } from "./router.tsx";
import type { Session } from "./session.ts";
import { useSharedState } from "./shared-state.ts";
import { SignOutButton } from "./sign-out.tsx";
import { theme, toggleTheme } from "./theme.ts";

/** A link in the main navigation. */
export interface Tab {
  readonly path: string;
  readonly title: string;
  readonly icon: IconName;
}

interface LayoutProps {
  readonly tabs?: readonly Tab[];
  /**
   * The current user and the state of the edit switch. Absent while the console is loading or shows the sign-in
   * form.
   */
  readonly session?: Session;
  readonly children: ComponentChildren;
}

export function Layout({ tabs, session, children }: LayoutProps) {
  const { path } = useRoute();
  const isDark = useSharedState(theme) === "dark";
  const isOffline = !useSharedState(isConnected);
  return (
    <>
      <a class="skip-link" href="#content">
        Skip to content
      </a>
      <header class="top-bar">
        <Link class="brand" href="/ui">
          <Icon name="logo" />
          <span>MetaStore</span>
        </Link>
        {tabs && (
          <nav class="main-nav" aria-label="Views">
            {tabs.map((tab) => (
              <Link key={tab.path} href={tab.path} aria-current={tab.path === path ? "page" : undefined}>
                <Icon name={tab.icon} />
                {tab.title}
              </Link>
            ))}
          </nav>
        )}
        <div class="top-bar-actions">
          {session && <EditSwitch session={session} />}
          <Button
            variant="ghost"
            icon={isDark ? "sun" : "moon"}
            label={`Switch to the ${isDark ? "light" : "dark"} theme`}
            onClick={toggleTheme}
          />
          {session?.identity.user !== undefined && <User name={session.identity.user} />}
        </div>
      </header>
      <main id="content" class="content" tabIndex={-1}>
        {session && isOffline && (
          <Notice tone="warning" icon="offline">
            <strong>Disconnected.</strong> {location.host} is not responding, so this page may be out of date.
            Reconnecting…
          </Notice>
        )}
        {children}
      </main>
    </>
  );
}

export function EditSwitch({ session }: { readonly session: Session }) {
  const { isEditing, setEditing } = session;
  return (
    <button
      type="button"
      class="switch"
      role="switch"
      aria-checked={isEditing}
      title={isEditing ? "Switch to read-only mode" : "The console is read-only. Switch to edit mode"}
      onClick={() => setEditing(!isEditing)}
    >
      <span class="switch-track" />
      Edit mode
    </button>
  );
}

function User({ name }: { readonly name: string }) {
  // A user that a client certificate identifies has no token, and cannot sign out.
  const hasToken = useSharedState(credentials).token !== undefined;
  return (
    <>
      <span class="user" title={`Signed in as ${name}`}>
        <Icon name="user" />
        <span class="truncate">{name}</span>
      </span>
      {hasToken && <SignOutButton />}
    </>
  );
}
