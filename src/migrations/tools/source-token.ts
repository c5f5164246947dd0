/**
 * Before the source token of an export had a number, it had two layouts. The later one has the fields of format 1. The earlier one
 * lacks the timeline, and the token of a key ends with a hash of the value.
 */

/** A timeline's ID is 0 or has 64 random bits, and no revision from before timelines comes close to this. */
const REVISION_MAX = 2n ** 44n;

/** Returns the numbers of a token without a format number as those of format 1. */
export function upgradeTokenFields(fields: readonly bigint[]): readonly bigint[] {
  const [clusterId = 0n, second = 0n, third = 0n] = fields;
  // The token of a key has five fields in both layouts. In the earlier one, a modification revision follows the export's revision.
  const lacksTimeline =
    fields.length === 2 || (fields.length === 5 && third <= second && second < REVISION_MAX);
  return lacksTimeline ? [clusterId, 0n, ...fields.slice(1, 4)] : fields;
}
