/**
 * Quorum calculations for simple and joint configurations, like the `quorum` package of etcd-io/raft. Voter
 * ids must be distinct. An empty set of voters agrees to everything, so a joint configuration with one empty
 * half behaves like the other half.
 */
export type VoteResult = "won" | "pending" | "lost";

/**
 * Returns the highest index that a majority has reached, given each voter's index. Returns Infinity if there
 * are no voters. Sorts `indexes` in place by insertion sort, which beats `Array.sort` for so few elements.
 */
export function majorityIndex(indexes: number[]): number {
  const count = indexes.length;
  if (count === 0) return Number.POSITIVE_INFINITY;
  for (let i = 1; i < count; i++) {
    const index = indexes[i]!;
    let at = i;
    for (; at > 0 && indexes[at - 1]! > index; at--) indexes[at] = indexes[at - 1]!;
    indexes[at] = index;
  }
  return indexes[count - (Math.floor(count / 2) + 1)]!;
}

/**
 * Returns the highest index that a majority of both voter sets has reached. `acked` returns undefined for a
 * voter whose index is unknown.
 */
export function jointIndex(
  incoming: readonly bigint[],
  outgoing: readonly bigint[],
  acked: (id: bigint) => number | undefined,
): number {
  return Math.min(
    majorityIndex(incoming.map((id) => acked(id) ?? 0)),
    majorityIndex(outgoing.map((id) => acked(id) ?? 0)),
  );
}

/**
 * Returns whether a majority vote is won, lost or still pending. The `votes` callback returns each voter's
 * vote, or undefined if it has not voted yet.
 */
export function majorityVote(
  voters: readonly bigint[],
  votes: (id: bigint) => boolean | undefined,
): VoteResult {
  if (voters.length === 0) return "won";
  const quorum = Math.floor(voters.length / 2) + 1;
  let granted = 0;
  let missing = 0;
  for (const id of voters) {
    const vote = votes(id);
    if (vote === undefined) missing++;
    else if (vote) granted++;
  }
  if (granted >= quorum) return "won";
  return granted + missing >= quorum ? "pending" : "lost";
}

export function jointVote(
  incoming: readonly bigint[],
  outgoing: readonly bigint[],
  votes: (id: bigint) => boolean | undefined,
): VoteResult {
  const one = majorityVote(incoming, votes);
  const other = majorityVote(outgoing, votes);
  if (one === other) return one;
  return one === "lost" || other === "lost" ? "lost" : "pending";
}
