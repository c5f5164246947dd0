/** Low-level terminal control for the dashboard. */

import type { ReadStream, WriteStream } from "node:tty";
import { textWidth } from "./styled-line.ts";

const esc = "\u001b";
/** Switches to the alternate screen, hides the cursor and disables line wrapping. */
const enterModes = `${esc}[?1049h${esc}[?25l${esc}[?7l`;
const leaveModes = `${esc}[0m${esc}[?7h${esc}[?25h${esc}[?1049l`;
const clearScreen = `${esc}[2J`;
const clearToEnd = `${esc}[K`;
/**
 * Escape sequences for synchronized output. Terminals that support them draw the frame atomically, and others
 * ignore them.
 */
const frameStart = `${esc}[?2026h`;
const frameEnd = `${esc}[?2026l`;
// biome-ignore lint/suspicious/noControlCharactersInRegex: colours are control sequences
const styleCodes = /\u001b\[[\d;]*m/g;
const heldCharactersMax = 65_536;

export interface TerminalOptions {
  readonly stdin: ReadStream;
  readonly stdout: WriteStream;
  readonly stderr: NodeJS.WriteStream;
  readonly isColored: boolean;
}

/**
 * Controls the terminal while the dashboard runs. It enters the alternate screen, redraws only the lines that
 * changed, and restores the terminal when the dashboard closes or the process exits. Output to stderr would
 * corrupt the display, so its last 65,536 characters are buffered and printed afterwards.
 */
export class Terminal {
  readonly #options: TerminalOptions;
  #isEntered = false;
  #drawn: readonly string[] = [];
  #frame: readonly string[] = [];
  #isWaiting = false;
  #held = "";
  #restoreStderr: (() => void) | undefined;

  constructor(options: TerminalOptions) {
    this.#options = options;
  }

  get size(): { readonly columns: number; readonly rows: number } {
    const { columns, rows } = this.#options.stdout;
    return { columns: columns || 80, rows: rows || 24 };
  }

  enter(): void {
    if (this.#isEntered) return;
    this.#isEntered = true;
    process.on("exit", this.#leaveAtExit);
    this.#holdStderr();
    this.#options.stdin.setRawMode(true);
    this.#options.stdout.write(enterModes);
    this.repaint();
  }

  /** Restores the terminal. It is idempotent and synchronous, because exit handlers call it too. */
  leave(): void {
    if (!this.#isEntered) return;
    this.#isEntered = false;
    process.off("exit", this.#leaveAtExit);
    const { stdin, stdout, stderr } = this.#options;
    if (!stdin.destroyed) stdin.setRawMode(false);
    if (!stdout.destroyed) stdout.write(leaveModes);
    this.#restoreStderr?.();
    if (this.#held !== "") stderr.write(this.#held);
    this.#held = "";
  }

  /** Draws a frame, given as newline-separated lines with ANSI colours. */
  draw(frame: string): void {
    const text = this.#options.isColored ? frame : frame.replaceAll(styleCodes, "");
    this.#frame = text.split("\n");
    this.#paint();
  }

  /** Clears the screen, so that the next frame is drawn in full. Needed after a resize. */
  clear(): void {
    this.#drawn = [];
    if (this.#isEntered) this.#options.stdout.write(clearScreen);
  }

  /** Clears the screen and draws the last frame again. */
  repaint(): void {
    this.clear();
    this.#paint();
  }

  #paint(): void {
    // While the terminal applies backpressure, skip frames. The latest frame is drawn on 'drain'.
    if (!this.#isEntered || this.#isWaiting) return;
    // Draw no more rows than the terminal has, because it would draw any further row on top of the last one.
    const rows = Math.min(this.size.rows, Math.max(this.#frame.length, this.#drawn.length));
    const lines = Array.from({ length: rows }, (_, row) => this.#frame[row] ?? "");
    const changed = lines
      .map((line, row) => (line === (this.#drawn[row] ?? "") ? "" : this.#placed(line, row)))
      .join("");
    this.#drawn = this.#frame;
    if (changed === "") return;
    if (this.#options.stdout.write(frameStart + changed + frameEnd)) return;
    this.#isWaiting = true;
    this.#options.stdout.once("drain", () => {
      this.#isWaiting = false;
      this.#paint();
    });
  }

  #placed(line: string, row: number): string {
    // After a line that fills the row, the cursor is on the last character, and clearing to the end would
    // erase it.
    const isShort = textWidth(line.replaceAll(styleCodes, "")) < this.size.columns;
    return `${esc}[${row + 1};1H${line}${esc}[0m${isShort ? clearToEnd : ""}`;
  }

  readonly #leaveAtExit = (): void => this.leave();

  #holdStderr(): void {
    const { stderr } = this.#options;
    const write = stderr.write;
    const hold = (chunk: string | Uint8Array): boolean => {
      const text = typeof chunk === "string" ? chunk : Buffer.from(chunk).toString("utf8");
      this.#held = (this.#held + text).slice(-heldCharactersMax);
      return true;
    };
    stderr.write = hold as typeof stderr.write;
    this.#restoreStderr = () => {
      stderr.write = write;
      this.#restoreStderr = undefined;
    };
  }
}
