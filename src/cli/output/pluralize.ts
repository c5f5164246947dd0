/** "1 lease", "3 leases": `noun` is the singular of a word that takes an s. */
export function countText(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
