/**
 * Advice for the operator of a member whose data is corrupt or missing. It is appended to the hints of
 * storage errors.
 */
export const recoveryHint =
  'If the other members still have a quorum, replace this member: move its data directory aside, run "metastore member remove" ' +
  'and "metastore member add", then start the member with "--initial-cluster-state existing". If no healthy member is left, ' +
  'restore a backup with "metastore snapshot restore FILE --data-dir NEW-DIRECTORY".';
