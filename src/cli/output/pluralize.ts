/**
 * Formats a count with its noun, such as "1 lease" or "3 leases". The plural of `noun` must be formed by
 * adding "s".
 */
export function countText(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
