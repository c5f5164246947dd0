/** Reads the zone at the end of a time. Node knows the zones, but not most of the abbreviations that `date` prints for them. */

/** The abbreviations that the tz database has for 2026, with their hours east of UTC. */
const abbreviations: readonly (readonly [hours: number, names: string])[] = [
  [-11, "sst"],
  [-10, "hst"],
  [-9, "akst hdt"],
  [-8, "akdt pst"],
  [-7, "mst pdt"],
  [-6, "cst mdt"],
  [-5, "cdt cst est"],
  [-4, "ast cdt edt"],
  [-3.5, "nst"],
  [-3, "adt"],
  [-2.5, "ndt"],
  [0, "gmt utc wet z"],
  [1, "bst cet ist wat west"],
  [2, "cat cest eet ist sast"],
  [3, "eat eest idt msk"],
  [5, "pkt"],
  [5.5, "ist"],
  [7, "wib"],
  [8, "awst cst hkt pst wita"],
  [9, "jst kst wit"],
  [9.5, "acst"],
  [10, "aest chst"],
  [10.5, "acdt"],
  [11, "aedt"],
  [12, "nzst"],
  [13, "nzdt"],
];

/** After the offset, Go prints an abbreviation and its monotonic clock, and JavaScript prints a name in parentheses. */
const offsetPattern =
  /^(?:utc|gmt)?([+-])([01]?\d|2[0-3])(?::?([0-5]\d))?(?: (?:[a-z]{3,5}|[+-]\d+|\(.*\)))?(?: m=[+-][\d.]+)?$/;

/**
 * Returns the offsets, in milliseconds east of UTC, that a zone in lower case can stand for. "+01", "+0100 cet" and "cet"
 * have one, "cst" has several, and an unknown text has none.
 */
export function offsetsOfZone(zone: string): number[] {
  const [, sign, hours, minutes = "0"] = offsetPattern.exec(zone) ?? [];
  if (sign !== undefined) return [Number(`${sign}60000`) * (60 * Number(hours) + Number(minutes))];
  return abbreviations
    .filter(([, names]) => names.split(" ").includes(zone))
    .map(([each]) => each * 3_600_000);
}
