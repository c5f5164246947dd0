/** Measures and fits text in terminal columns. */

import { eastAsianWidth } from "get-east-asian-width";

const noWidth = /[\p{Mn}\p{Me}\u200b-\u200d]/u;

/** Returns the width of a Unicode code point in terminal columns. */
export function characterWidth(codePoint: number): number {
  if (codePoint <= 0xff) return 1;
  return noWidth.test(String.fromCodePoint(codePoint)) ? 0 : eastAsianWidth(codePoint);
}

/** Returns the width of a text in terminal columns. */
export function textWidth(text: string): number {
  let width = 0;
  for (const character of text) width += characterWidth(character.codePointAt(0)!);
  return width;
}

/** Pads the text with spaces, or truncates it with an ellipsis, to exactly `width` columns. */
export function toWidth(text: string, width: number, align: "left" | "right" = "left"): string {
  const own = textWidth(text);
  if (own <= width) {
    const blanks = " ".repeat(width - own);
    return align === "left" ? text + blanks : blanks + text;
  }
  if (width <= 0) return "";
  let kept = "";
  let used = 0;
  for (const character of text) {
    const next = used + characterWidth(character.codePointAt(0)!);
    if (next > width - 1) break;
    kept += character;
    used = next;
  }
  return `${kept}…${" ".repeat(width - 1 - used)}`;
}
