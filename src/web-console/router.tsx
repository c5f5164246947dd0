/** Keeps the current view in the URL, so that links, reloading and the browser's history work. */

import type { ComponentChildren } from "preact";
import { SharedState, useSharedState } from "./shared-state.ts";

export interface Route {
  /** The path, such as "/ui/keys". */
  readonly path: string;
  /** The query without the question mark. It is still percent-encoded, because keys need not be UTF-8. */
  readonly query: string;
}

const currentRoute = (): Route => ({ path: location.pathname, query: location.search.slice(1) });
const route = new SharedState(currentRoute());
addEventListener("popstate", () => route.set(currentRoute()));

/** Returns the current route, and re-renders the component when it changes. */
export function useRoute(): Route {
  return useSharedState(route);
}

/** Shows the view at `url`. With `replace`, the browser's history gets no new entry. */
export function navigate(url: string, { replace = false } = {}): void {
  const isCurrent = new URL(url, location.href).href === location.href;
  history[replace || isCurrent ? "replaceState" : "pushState"](null, "", url);
  route.set(currentRoute());
}

interface LinkProps {
  readonly href: string;
  readonly class?: string | undefined;
  readonly title?: string | undefined;
  readonly "aria-label"?: string | undefined;
  readonly "aria-current"?: "page" | "true" | undefined;
  readonly children: ComponentChildren;
}

/** A link to another view, which does not reload the page. A click with a modifier key behaves as usual. */
export function Link({ href, children, ...attributes }: LinkProps) {
  const onClick = (event: MouseEvent) => {
    if (event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    navigate(href);
  };
  return (
    <a {...attributes} href={href} onClick={onClick}>
      {children}
    </a>
  );
}
