/**
 * Divides the editor's text into parts that a `<textarea>` can hold. A browser lays out the whole text after each
 * keystroke, and for a line that mixes scripts the time grows faster than its length.
 */

/** Maximum length of a part, in UTF-16 code units. */
export const PART_LENGTH_MAX = 65_536;
/** Maximum length of one line in a part, in UTF-16 code units. */
export const PART_LINE_LENGTH_MAX = 8_192;

/** Returns at least one part, and the parts together are the text. A part ends after a line feed where possible. */
export function splitIntoParts(text: string): string[] {
  const parts: string[] = [];
  let start = 0;
  const cut = (end: number): void => {
    parts.push(text.slice(start, end));
    start = end;
  };
  let lineStart = 0;
  for (const { length } of text.split("\n")) {
    const lineEnd = Math.min(text.length, lineStart + length + 1);
    if (lineStart + Math.min(length + 1, PART_LINE_LENGTH_MAX) - start > PART_LENGTH_MAX) cut(lineStart);
    for (let at = lineStart + PART_LINE_LENGTH_MAX; at < lineEnd; at += PART_LINE_LENGTH_MAX) {
      if (text.codePointAt(at - 1)! > 0xffff) at--;
      cut(at);
    }
    lineStart = lineEnd;
  }
  cut(text.length);
  return parts;
}
