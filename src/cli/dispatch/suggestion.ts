const SHORT_CHARS = 3;

/**
 * The candidate nearest to `word` within two edits, or one of a short word: "gett" means "get", "kv" not "rm". Else one that `word`
 * begins with, or that begins with it: "revision" means "rev". Undefined where there is neither.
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
  return best ?? candidates.find((candidate) => isLonger(word, candidate) || isLonger(candidate, word));
}

function isLonger(word: string, start: string): boolean {
  return start.length >= SHORT_CHARS && word.startsWith(start);
}

/** Levenshtein: insertions, deletions and replacements. */
export function editDistance(left: string, right: string): number {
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
