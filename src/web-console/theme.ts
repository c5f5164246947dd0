/** Selects the light or dark theme. The console follows the operating system until the user selects the other theme. */

import { SharedState } from "./shared-state.ts";

export type Theme = "light" | "dark";

const THEME_ITEM = "metastore.theme";
const prefersDark = matchMedia("(prefers-color-scheme: dark)");
const systemTheme = (): Theme => (prefersDark.matches ? "dark" : "light");

/** The theme in effect. */
export const theme = new SharedState<Theme>("light");

function applyTheme(): void {
  const saved = localStorage.getItem(THEME_ITEM);
  const current = saved === "light" || saved === "dark" ? saved : systemTheme();
  document.documentElement.dataset["theme"] = current;
  theme.set(current);
}

/** Switches to the other theme. Switching to the system's theme makes the console follow the system again. */
export function toggleTheme(): void {
  const next = theme.value === "dark" ? "light" : "dark";
  if (next === systemTheme()) localStorage.removeItem(THEME_ITEM);
  else localStorage.setItem(THEME_ITEM, next);
  applyTheme();
}

prefersDark.addEventListener("change", applyTheme);
applyTheme();
