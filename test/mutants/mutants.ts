import { apiMutants } from "./catalog/api-mutants.ts";
import { leaseMutants } from "./catalog/lease-mutants.ts";
import { mvccMutants } from "./catalog/mvcc-mutants.ts";
import { nodeMutants } from "./catalog/node-mutants.ts";
import { nodeSnapshotMutants } from "./catalog/node-snapshot-mutants.ts";
import { peerMutants } from "./catalog/peer-mutants.ts";
import { raftMutants } from "./catalog/raft-mutants.ts";
import { stateMutants } from "./catalog/state-mutants.ts";
import { storageMutants } from "./catalog/storage-mutants.ts";
import { watchMutants } from "./catalog/watch-mutants.ts";
import type { Area, Mutant } from "./mutant.ts";

/** All mutants, by the folder of src/server that they change. */
export const mutantsOf: Readonly<Record<Area, readonly Mutant[]>> = {
  raft: raftMutants,
  storage: storageMutants,
  mvcc: mvccMutants,
  watch: watchMutants,
  lease: leaseMutants,
  state: stateMutants,
  node: [...nodeMutants, ...nodeSnapshotMutants],
  peer: peerMutants,
  api: apiMutants,
};
