/** Formats ids, counts and sizes for the server, the CLI and the web console. */

/** Formats a member, cluster or lease id as unsigned hexadecimal text. As a JSON number it would lose precision. */
export function hexId(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}

/**
 * Formats a count with its noun, such as "1 lease" or "3 leases". The plural of `noun` must be formed by
 * adding "s".
 */
export function countText(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

const sizeUnits = ["B", "kB", "MB", "GB", "TB"];

/**
 * Formats a size in decimal units, such as "512 B" or "20 kB". From kB upwards, a number below 10 gets one
 * decimal place, as in "1.5 MB".
 */
export function formatSize(sizeBytes: number): string {
  let size = sizeBytes;
  let unit = 0;
  while (size >= 1_000 && unit < sizeUnits.length - 1) {
    size /= 1_000;
    unit += 1;
  }
  const digits = unit > 0 && size < 10 ? 1 : 0;
  return `${size.toFixed(digits)} ${sizeUnits[unit]}`;
}

/** Formats a time in the local time zone, in a notation that the CLI's flags accept: "2026-01-31 09:00:00". */
export function formatLocalTime(time: Date): string {
  const local = new Date(time.getTime() - 60_000 * time.getTimezoneOffset());
  return local.toISOString().replace(/T(.*)\..*/, " $1");
}

/** Breaks text at spaces. The first line starts with `prefix`, and the others are indented by its length. */
export function wrap(text: string, prefix: string, columns: number): string {
  const lines: string[] = [];
  for (const word of text.split(" ")) {
    const last = lines.at(-1);
    if (last === undefined || prefix.length + last.length + 1 + word.length > columns) lines.push(word);
    else lines[lines.length - 1] = `${last} ${word}`;
  }
  return prefix + lines.join(`\n${" ".repeat(prefix.length)}`);
}
