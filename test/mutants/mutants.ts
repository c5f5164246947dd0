import { apiMutants } from "./api-mutants.ts";
import { leaseMutants } from "./lease-mutants.ts";
import type { Area, Mutant } from "./mutant.ts";
import { mvccMutants } from "./mvcc-mutants.ts";
import { nodeMutants } from "./node-mutants.ts";
import { peerMutants } from "./peer-mutants.ts";
import { raftMutants } from "./raft-mutants.ts";
import { stateMutants } from "./state-mutants.ts";
import { storageMutants } from "./storage-mutants.ts";
import { watchMutants } from "./watch-mutants.ts";

export const mutantsOf: Readonly<Record<Area, readonly Mutant[]>> = {
  raft: raftMutants,
  storage: storageMutants,
  mvcc: mvccMutants,
  watch: watchMutants,
  lease: leaseMutants,
  state: stateMutants,
  node: nodeMutants,
  peer: peerMutants,
  api: apiMutants,
};
