/** Mounts the terminal dashboard's React component. dashboard.ts calls it when the dashboard opens. */

import type { EventEmitter } from "node:events";
import type { ReadStream, WriteStream } from "node:tty";
import { type Instance, render } from "ink";
import type { KeyPress } from "../screen-state.ts";
import type { ScreenStore } from "../screen-store.ts";
import { App } from "./app.tsx";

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
