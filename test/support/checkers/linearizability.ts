/**
 * A generic linearizability checker. It searches for an order of the operations that respects real time and
 * that a sequential model accepts. It is an iterative version of the algorithm of Wing and Gong, with Lowe's
 * memoization of visited states.
 */

/** The sequential specification against which a history is checked. */
export interface SequentialModel<State, Request, Response> {
  readonly init: State;
  /**
   * Returns the state after `request`, or undefined if the model would not produce `response`. An undefined
   * response means that the outcome is unknown, so any result is accepted.
   */
  step(state: State, request: Request, response: Response | undefined): State | undefined;
  /** Returns a key that is equal only for equal states. */
  stateKey(state: State): string;
}

export interface TimedOperation<Request, Response> {
  readonly callMs: number;
  /**
   * Infinity if the outcome is unknown: the operation may take effect at any time after the call, or never.
   * `response` is then undefined.
   */
  readonly returnMs: number;
  readonly request: Request;
  readonly response: Response | undefined;
}

/**
 * The result of a search. "unknown" means that the search gave up after `stepsMax` steps, and must never
 * count as a pass.
 */
export interface LinearizabilityVerdict<State, Op> {
  readonly kind: "linearizable" | "violation" | "unknown";
  readonly steps: number;
  /** The linearization or, if none was found, the longest valid partial order. */
  readonly order: readonly Op[];
  /** The state after `order`. */
  readonly state: State;
  /** The candidates for the operation after `order`. Empty if the history is linearizable. */
  readonly stuckAt: readonly Op[];
}

/**
 * Default search limit. It counts model steps instead of time, so that a history always gets the same
 * verdict.
 */
export const stepsMaxDefault = 300_000;

interface Item<Op> {
  readonly op: Op;
  readonly index: number;
  readonly callMs: number;
  readonly returnMs: number;
  previous: Item<Op> | undefined;
  next: Item<Op> | undefined;
}

interface Frame<State, Op> {
  readonly item: Item<Op>;
  readonly stateBefore: State;
}

export function checkLinearizable<State, Request, Response, Op extends TimedOperation<Request, Response>>(
  model: SequentialModel<State, Request, Response>,
  operations: readonly Op[],
  stepsMax = stepsMaxDefault,
): LinearizabilityVerdict<State, Op> {
  const sorted = [...operations].sort((left, right) => left.callMs - right.callMs);
  const items = sorted.map((op, index) => ({
    op,
    index,
    callMs: op.callMs,
    returnMs: op.returnMs,
    previous: undefined,
    next: undefined,
  }));
  // Try operations with an unknown outcome last, because most of them explain nothing.
  const completed = new OpenItems<Op>(items.filter((item) => item.returnMs !== Number.POSITIVE_INFINITY));
  const pending = new OpenItems<Op>(items.filter((item) => item.returnMs === Number.POSITIVE_INFINITY));
  const seen = new SeenStates(items.length);
  const frames: Frame<State, Op>[] = [];
  let state = model.init;
  let cursor = firstCandidate(completed, pending);
  let steps = 0;
  let longest: { readonly order: readonly Op[]; readonly state: State; readonly stuckAt: readonly Op[] } = {
    order: [],
    state,
    stuckAt: [],
  };
  const report = (kind: "linearizable" | "violation" | "unknown"): LinearizabilityVerdict<State, Op> => {
    const order = frames.map((frame) => frame.item.op);
    if (kind === "linearizable") return { kind, steps, order, state, stuckAt: [] };
    return { kind, steps, ...longest };
  };

  for (;;) {
    if (completed.isEmpty) return report("linearizable");
    if (cursor === undefined) {
      if (frames.length >= longest.order.length) {
        const stuckAt = [...candidates(completed, pending)].map((item) => item.op);
        longest = { order: frames.map((frame) => frame.item.op), state, stuckAt };
      }
      const frame = frames.pop();
      if (frame === undefined) return report("violation");
      const { item } = frame;
      (item.returnMs === Number.POSITIVE_INFINITY ? pending : completed).restore(item);
      seen.unmark(item.index);
      state = frame.stateBefore;
      cursor = nextCandidate(completed, pending, item);
      continue;
    }
    if (++steps > stepsMax) return report("unknown");
    const { op, index } = cursor;
    const after = model.step(state, op.request, op.response);
    if (after !== undefined) {
      seen.mark(index);
      if (seen.add(model.stateKey(after))) {
        frames.push({ item: cursor, stateBefore: state });
        (cursor.returnMs === Number.POSITIVE_INFINITY ? pending : completed).remove(cursor);
        state = after;
        cursor = firstCandidate(completed, pending);
        continue;
      }
      seen.unmark(index);
    }
    cursor = nextCandidate(completed, pending, cursor);
  }
}

/**
 * A linked list of the operations that are not linearized yet, by call time. Items must be restored in the
 * reverse order of their removal.
 */
class OpenItems<Op> {
  first: Item<Op> | undefined;

  constructor(items: readonly Item<Op>[]) {
    let last: Item<Op> | undefined;
    for (const item of items) {
      item.previous = last;
      if (last === undefined) this.first = item;
      else last.next = item;
      last = item;
    }
  }

  get isEmpty(): boolean {
    return this.first === undefined;
  }

  remove(item: Item<Op>): void {
    if (item.previous === undefined) this.first = item.next;
    else item.previous.next = item.next;
    if (item.next !== undefined) item.next.previous = item.previous;
  }

  restore(item: Item<Op>): void {
    if (item.previous === undefined) this.first = item;
    else item.previous.next = item;
    if (item.next !== undefined) item.next.previous = item;
  }
}

/**
 * Returns the earliest return time among the operations not yet linearized. The next operation must have been
 * called by then.
 */
function deadlineMs<Op>(completed: OpenItems<Op>): number {
  let deadline = Number.POSITIVE_INFINITY;
  for (let item = completed.first; item !== undefined && item.callMs <= deadline; item = item.next) {
    deadline = Math.min(deadline, item.returnMs);
  }
  return deadline;
}

function firstCandidate<Op>(completed: OpenItems<Op>, pending: OpenItems<Op>): Item<Op> | undefined {
  if (completed.first !== undefined) return completed.first;
  return pending.first;
}

function nextCandidate<Op>(
  completed: OpenItems<Op>,
  pending: OpenItems<Op>,
  item: Item<Op>,
): Item<Op> | undefined {
  const deadline = deadlineMs(completed);
  const { next } = item;
  if (next !== undefined && next.callMs <= deadline) return next;
  if (item.returnMs === Number.POSITIVE_INFINITY) return undefined;
  return pending.first !== undefined && pending.first.callMs <= deadline ? pending.first : undefined;
}

function* candidates<Op>(completed: OpenItems<Op>, pending: OpenItems<Op>): Generator<Item<Op>> {
  let item = firstCandidate(completed, pending);
  for (; item !== undefined; item = nextCandidate(completed, pending, item)) yield item;
}

/** The visited search states. Each is a set of linearized operations and the model state that they led to. */
class SeenStates {
  readonly #marked: Uint32Array;
  /** Keyed by the hash of the set together with the model state, because neither determines the other. */
  readonly #seen = new Map<string, Uint32Array[]>();
  #hash = 0;

  constructor(count: number) {
    this.#marked = new Uint32Array(Math.ceil(count / 32));
  }

  mark(index: number): void {
    this.#toggle(index);
  }

  unmark(index: number): void {
    this.#toggle(index);
  }

  /** Records the marked set with this state. Returns false if the combination was already visited. */
  add(state: string): boolean {
    const key = `${this.#hash} ${state}`;
    const known = this.#seen.get(key);
    if (known === undefined) {
      this.#seen.set(key, [this.#marked.slice()]);
      return true;
    }
    if (known.some((marked) => isSame(marked, this.#marked))) return false;
    known.push(this.#marked.slice());
    return true;
  }

  #toggle(index: number): void {
    this.#marked[index >>> 5]! ^= 1 << (index & 31);
    this.#hash ^= scatter(index + 1);
  }
}

function isSame(left: Uint32Array, right: Uint32Array): boolean {
  return left.every((word, i) => word === right[i]);
}

function scatter(value: number): number {
  let z = Math.imul(value, 0x9e3779b9);
  z = Math.imul(z ^ (z >>> 16), 0x21f0aaad);
  z = Math.imul(z ^ (z >>> 15), 0x735a2d97);
  return z ^ (z >>> 15);
}
