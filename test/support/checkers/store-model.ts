/** Adapts the sequential store of store-state.ts to the linearizability search. */

import type { ModelRequest, ModelResponse } from "./history.ts";
import type { SequentialModel } from "./linearizability.ts";
import { applyRequest, emptyStore, isSameResponse, keysInRange, type StoreState } from "./store-state.ts";

/** A request as input to the search. */
export interface StoreRequest {
  readonly request: ModelRequest;
  /**
   * The revision that an operation with an unknown outcome is known to have created (see
   * test/support/checkers/revision-order.ts).
   */
  readonly pinnedRevision: number | undefined;
}

/** Models the whole store as one object. Revisions span keys, so a history cannot be partitioned by key. */
export const storeModel: SequentialModel<StoreState, StoreRequest, ModelResponse> = {
  init: emptyStore,
  step(state, { request, pinnedRevision }, response) {
    if (response === undefined) {
      if (pinnedRevision !== undefined && pinnedRevision !== state.revision + 1) return undefined;
      const { state: after, events } = applyRequest(state, request);
      return pinnedRevision !== undefined && events.length === 0 ? undefined : after;
    }
    // The revision alone rules out most candidates, without applying the request.
    if (response.kind !== "rejected") {
      const ahead = response.revision - state.revision;
      if (ahead !== 0 && ahead !== 1) return undefined;
    }
    const outcome = applyRequest(state, request);
    if (request.kind === "range" && request.revision > 0) {
      if (response.kind !== outcome.response.kind) return undefined;
      if (response.kind === "range") return response.revision === state.revision ? state : undefined;
    }
    return isSameResponse(outcome.response, response) ? outcome.state : undefined;
  },
  stateKey,
};

const keysOfStates = new WeakMap<StoreState, string>();
/**
 * Values longer than this are replaced by a number in state keys, because thousands of states may contain the
 * same value.
 */
const LONG_CHARS = 1_000;
const longValues = new Map<string, number>();

function stateKey(state: StoreState): string {
  let key = keysOfStates.get(state);
  if (key === undefined) {
    const kvs = keysInRange(state.keys, "\0", "\0").map(
      (kv) =>
        `${kv.key}=${valueKey(kv.value)}@${kv.createRevision}.${kv.modRevision}.${kv.version}.${kv.lease}`,
    );
    const leases = state.leases === undefined ? [] : [...state.leases].sort();
    key = [state.revision, state.compactRevision, leases.join(), ...kvs].join("|");
    keysOfStates.set(state, key);
  }
  return key;
}

function valueKey(value: string): string {
  if (value.length <= LONG_CHARS) return value;
  const number = longValues.get(value) ?? longValues.size;
  longValues.set(value, number);
  return `\0${number}`;
}
