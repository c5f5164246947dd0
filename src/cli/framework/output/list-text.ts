/** Turns a list that arrives in pages into text, without holding more than a page. `get`, `ls` and `export` print through it. */

import { escapeControls } from "./escape.ts";
import type { Output } from "./output.ts";

/** Number of characters that are collected for one write. A pipe on Linux holds as many bytes. */
const CHUNK_LENGTH = 65_536;

export type Pages<Item> = AsyncIterable<readonly Item[]> | Iterable<readonly Item[]>;

/** How a format writes a list: `opening`, the items joined by `separator`, and `closing`. */
export interface ListLayout<Item> {
  readonly opening: string;
  readonly separator: string;
  item(item: Item, isLast: boolean): string;
  /** Is called after the last item, so it can say what the read has found out. */
  closing(): string;
  /** Returns the whole text of a list without items. By default there is none. */
  empty?(): string;
}

/** Returns a layout in which `item` returns whole lines. */
export function linesLayout<Item>(item: ListLayout<Item>["item"]): ListLayout<Item> {
  return { opening: "", separator: "", item, closing: () => "" };
}

/** Yields the text of a list in chunks. Each item is formatted only after the next one has been read, because the last may differ. */
export async function* listText<Item extends object>(
  pages: Pages<Item>,
  layout: ListLayout<Item>,
): AsyncGenerator<string> {
  let chunk = layout.opening;
  let held: Item | undefined;
  for await (const page of pages) {
    for (const item of page) {
      if (held !== undefined) chunk += layout.item(held, false) + layout.separator;
      held = item;
      if (chunk.length < CHUNK_LENGTH) continue;
      yield chunk;
      chunk = "";
    }
  }
  if (held !== undefined) yield chunk + layout.item(held, true) + layout.closing();
  else if (layout.empty !== undefined) yield layout.empty();
}

/** Prints a list. If it fails, a document that has begun ends with an unclosed quote, because half of a YAML document is still valid. */
export async function printList<Item extends object>(
  out: Output,
  pages: Pages<Item>,
  layout: ListLayout<Item>,
): Promise<void> {
  let hasBegun = false;
  try {
    for await (const chunk of listText(pages, layout)) {
      hasBegun = true;
      await out.bytes(out.isTerminal ? escapeControls(chunk) : chunk);
    }
  } catch (error) {
    if (hasBegun && out.format === "json")
      await out.bytes('\n"the command failed, and this output is incomplete\n');
    throw error;
  }
}
