/** Suggests a correction for a mistyped command or flag. */

const SHORT_CHARS = 3;

/**
 * Returns the candidate closest to `word`, or undefined if none is close.
 *
 * A candidate is close if it is within two edits, or one edit for a short word: "gett" suggests "get", but
 * "kv" does not suggest "rm". Failing that, a candidate matches if either string is a prefix of the other and
 * has at least three characters: "revision" suggests "rev".
 */
export function suggest(word: string, candidates: readonly string[]): string | undefined {
  let best: string | undefined;
  let bestDistance = word.length <= SHORT_CHARS ? 2 : 3;
  for (const candidate of candidates) {
    const distance = editDistance(word, candidate);
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best ?? candidates.find((candidate) => hasPrefix(word, candidate) || hasPrefix(candidate, word));
}

function hasPrefix(word: string, start: string): boolean {
  return start.length >= SHORT_CHARS && word.startsWith(start);
}

/**
 * Returns the Levenshtein distance: the number of insertions, deletions and replacements that turn one string
 * into the other.
 */
function editDistance(left: string, right: string): number {
  let row = Array.from({ length: right.length + 1 }, (_, index) => index);
  for (let i = 1; i <= left.length; i++) {
    const next = [i];
    for (let j = 1; j <= right.length; j++) {
      const replace = row[j - 1]! + (left[i - 1] === right[j - 1] ? 0 : 1);
      next.push(Math.min(replace, row[j]! + 1, next[j - 1]! + 1));
    }
    row = next;
  }
  return row[right.length]!;
}
