/** Mounts the terminal dashboard's React component. dashboard.ts calls it when the dashboard opens. */

import type { EventEmitter } from "node:events";
import type { ReadStream, WriteStream } from "node:tty";
import { type Instance, render, useInput } from "ink";
import { useSyncExternalStore } from "react";
import type { KeyPress } from "../screen-state.ts";
import type { ScreenStore } from "../screen-store.ts";
import { Screen } from "./screen.tsx";

/**
 * Starts rendering the dashboard with the Ink library. Each write to the `canvas` stream is one complete
 * screen.
 */
export function renderApp(
  store: ScreenStore,
  onKey: (key: KeyPress) => void,
  stdin: ReadStream,
  canvas: EventEmitter,
): Instance {
  return render(<App store={store} onKey={onKey} />, {
    stdin,
    stdout: canvas as unknown as WriteStream,
    // In debug mode Ink writes complete frames and never moves the cursor, which leaves the drawing to
    // `Terminal`.
    debug: true,
    exitOnCtrlC: false,
    patchConsole: false,
  });
}

const names = ["pageUp", "pageDown", "home", "end", "tab"] as const;

/** The dashboard's root React component. It renders the data in `store` and passes key presses to `onKey`. */
function App({ store, onKey }: { readonly store: ScreenStore; readonly onKey: (key: KeyPress) => void }) {
  const view = useSyncExternalStore(store.subscribe, store.get);
  useInput((input, key) => {
    const named = {
      up: key.upArrow,
      down: key.downArrow,
      enter: key.return,
      escape: key.escape,
      backspace: key.backspace || key.delete,
      ctrl: key.ctrl,
      name: key.leftArrow
        ? ("left" as const)
        : key.rightArrow
          ? ("right" as const)
          : names.find((name) => key[name]),
    };
    const isNamed = Object.values(named).some(Boolean);
    if (isNamed) onKey({ input: key.ctrl ? input : "", ...named });
    // Fast typing and pasting arrive as one string, so split it into separate key presses.
    else for (const character of input) onKey({ ...named, ...fromCharacter(character) });
  });
  return <Screen view={view} />;
}

function fromCharacter(character: string): Pick<KeyPress, "input" | "enter" | "backspace" | "name"> {
  if (character === "\t") return { input: "", enter: false, backspace: false, name: "tab" };
  const isEnter = character === "\r" || character === "\n";
  const isBackspace = character === "\u007f" || character === "\b";
  return { input: isEnter || isBackspace ? "" : character, enter: isEnter, backspace: isBackspace };
}
