/**
 * Finds the parts of a text that are drawn in their own direction. The browser's ordering of a whole line would swap the folders of
 * a key, and a name with its value.
 */

/** The characters from `from` up to `to`, which is exclusive. */
export interface Stretch {
  readonly from: number;
  readonly to: number;
}

/** A letter in the blocks that Unicode reserves for right-to-left scripts, with its marks. */
const RTL_LETTER = String.raw`[\p{L}&&[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufeff\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]]\p{M}*`;
const ANY_RTL_LETTER = new RegExp(RTL_LETTER, "v");
/** Captures right-to-left words and what is between them, within one folder of a key. */
export const RTL_PHRASE = new RegExp(String.raw`(${RTL_LETTER}(?:[^\p{L}\p{M}\/]*${RTL_LETTER})*)`, "v");
/**
 * Matches a name or a value in formats such as JSON, YAML, INI and CSV. It continues through the punctuation of prose: a comma
 * before a space, the colon of a time, and a quotation mark within a word.
 */
const FIELD = /[\p{L}\p{N}(](?:[^"'=:,;|{}[\]<>\t\n]|,(?= )|(?<=\d):(?=\d)|(?<=\p{L})["'](?=\p{L}))*/gu;

export function hasRightToLeft(text: string): boolean {
  return ANY_RTL_LETTER.test(text);
}

/** Returns the names and values in a line that have right-to-left letters. */
export function rightToLeftFields(line: string): Stretch[] {
  if (!hasRightToLeft(line)) return [];
  return [...line.matchAll(FIELD)]
    .filter(([field]) => hasRightToLeft(field))
    .map(({ 0: field, index }) => ({ from: index, to: index + field.trimEnd().length }));
}
