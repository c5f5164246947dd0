/** Turns a list that arrives in pages into text, without holding more than a page. `get`, `ls` and `export` print through it. */

/** Number of characters that are collected for one write. A pipe on Linux holds as many bytes. */
export const CHUNK_LENGTH = 65_536;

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
