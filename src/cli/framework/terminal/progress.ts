/** Shows the progress of a long operation on stderr if that is a terminal, except with `--quiet` or JSON output. */

import { formatSize } from "../../../lib/text/format.ts";
import type { Output } from "../output/output.ts";

/**
 * Minimum time between two redraws of the progress line on the terminal. An operation that is shorter than
 * this shows no progress.
 */
const REDRAW_INTERVAL_MS = 200;

/** Counts completed work and shows it, as in "importing: 1,200 of 5,000 keys (24%), 950/s". */
export class ProgressLine {
  readonly #out: Output;
  readonly #label: string;
  readonly #unit: string;
  readonly #startedMs = performance.now();
  #drawnMs = this.#startedMs;
  #isVisible = false;
  #done = 0;
  /**
   * The total number of keys or other units that the operation will process, if known. It is used to show a
   * percentage.
   */
  total: number | undefined;

  constructor(out: Output, label: string, options: { readonly total?: number; readonly unit?: string } = {}) {
    this.#out = out;
    this.#label = label;
    this.#unit = options.unit ?? "keys";
    this.total = options.total;
  }

  /**
   * Adds `count` to the completed work that the progress line shows. This is cheap enough to call for every
   * key.
   */
  advance(count = 1): void {
    this.#done += count;
    const nowMs = performance.now();
    if (nowMs - this.#drawnMs < REDRAW_INTERVAL_MS) return;
    this.#drawnMs = nowMs;
    this.#isVisible = true;
    const amount = this.total
      ? `${grouped(this.#done)} of ${grouped(this.total)} ${this.#unit} (${Math.floor((100 * this.#done) / this.total)}%)`
      : `${grouped(this.#done)} ${this.#unit}`;
    const perSecond = Math.round((1_000 * this.#done) / (nowMs - this.#startedMs));
    this.#out.progress(`${this.#label}: ${amount}, ${grouped(perSecond)}/s`);
  }

  /**
   * Erases the progress line from the terminal. Call this before printing anything else, and when the
   * operation ends or fails.
   */
  clear(): void {
    if (this.#isVisible) this.#out.progress(undefined);
    this.#isVisible = false;
  }
}

/**
 * Runs `work` with a {@link ProgressLine} line on the terminal, and erases that line when `work` succeeds or
 * fails.
 */
export async function withProgress<T>(
  out: Output,
  label: string,
  work: (progress: ProgressLine) => Promise<T>,
): Promise<T> {
  const progress = new ProgressLine(out, label);
  try {
    return await work(progress);
  } finally {
    progress.clear();
  }
}

/** Returns a function that shows how many bytes are done, as in "replaying: 1 MiB of 4 MiB". The caller erases the line. */
export function byteProgress(out: Output, label: string): (doneBytes: number, totalBytes?: number) => void {
  let drawnMs = performance.now();
  return (doneBytes, totalBytes) => {
    if (performance.now() - drawnMs < REDRAW_INTERVAL_MS) return;
    drawnMs = performance.now();
    out.progress(`${label}: ${formatSize(doneBytes)}${totalBytes ? ` of ${formatSize(totalBytes)}` : ""}`);
  };
}

function grouped(count: number): string {
  // `toLocaleString` would load the locale's data, which takes about 20 ms.
  return String(count).replace(/\B(?=(\d{3})+$)/g, ",");
}
