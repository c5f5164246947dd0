/** Presents the change files and the start of a change log of earlier releases in today's terms. See ../DESIGN.md. */

import { ChangeFileReader, type OpenFile } from "../../history/change-files/index.ts";
import { FirstLayoutReader, hasFirstLayout } from "./first-layout.ts";

/**
 * Returns a reader for a file of format 1 or 2. Format 1 stood for two layouts, of which the second is that of format 2. A file of
 * format 2 reads like one of today in which no put is known to be unchanged.
 */
export function earlierReaderOf(opened: OpenFile): ChangeFileReader {
  return hasFirstLayout(opened.file) ? new FirstLayoutReader(opened) : new ChangeFileReader(opened);
}

/** The start of a change log used to be one number, without the end of the newest dropped file. */
export function upgradeStart(text: string): string {
  return text.replace(/^(\d+)\n$/, "$1 0 0\n");
}
