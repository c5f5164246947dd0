/** The priority queue in which the leader orders leases by expiry time. */

import { assert } from "../../lib/assert.ts";

/**
 * A lease's entry in a min-heap that orders leases by deadline. Only the heap may change the entry's deadline
 * and position.
 */
export interface HeapNode {
  readonly id: bigint;
  /** The deadline by which this lease is ordered in the heap, in milliseconds on the monotonic clock. */
  dueMs: number;
  /** Position in the heap's array, or NOT_IN_HEAP. */
  heapIndex: number;
}

export const NOT_IN_HEAP = -1;

/**
 * A binary min-heap that orders leases by deadline (`dueMs`). Each node stores its own array index, so that
 * it can be rescheduled or removed in O(log n). A node can be in at most one heap. The invariants are:
 *
 * - H1: No node has an earlier deadline than its parent.
 * - H2: The index stored in each node is that node's actual position in the array.
 */
export class ExpiryHeap<N extends HeapNode> {
  readonly #nodes: N[] = [];

  get size(): number {
    return this.#nodes.length;
  }

  /** Returns the heap entry with the earliest deadline, without removing it. */
  peek(): N | undefined {
    return this.#nodes[0];
  }

  /** Inserts `node` with the due time `dueMs`, or reschedules it if it is already in the heap. */
  set(node: N, dueMs: number): void {
    const previousMs = node.dueMs;
    node.dueMs = dueMs;
    if (node.heapIndex === NOT_IN_HEAP) {
      this.#nodes.push(node);
      this.#siftUp(node, this.#nodes.length - 1);
      return;
    }
    assert(
      this.#nodes[node.heapIndex] === node,
      "cannot change a lease's expiry time through an expiry queue that does not contain the lease",
    );
    if (dueMs < previousMs) this.#siftUp(node, node.heapIndex);
    else this.#siftDown(node, node.heapIndex);
  }

  /** Removes `node`. Does nothing if it is not in a heap. */
  remove(node: N): void {
    const index = node.heapIndex;
    if (index === NOT_IN_HEAP) return;
    assert(
      this.#nodes[index] === node,
      "cannot remove a lease from an expiry queue that does not contain it",
    );
    const last = this.#nodes.pop()!;
    node.heapIndex = NOT_IN_HEAP;
    if (last === node) return;
    if (last.dueMs < node.dueMs) this.#siftUp(last, index);
    else this.#siftDown(last, index);
  }

  /**
   * Removes and returns the heap entry with the earliest deadline, unless that deadline is later than
   * `nowMs`.
   */
  popDue(nowMs: number): N | undefined {
    const first = this.#nodes[0];
    if (first === undefined || first.dueMs > nowMs) return undefined;
    this.remove(first);
    return first;
  }

  #place(node: N, index: number): void {
    this.#nodes[index] = node;
    node.heapIndex = index;
  }

  #siftUp(node: N, start: number): void {
    let index = start;
    while (index > 0) {
      const parentIndex = (index - 1) >> 1;
      const parent = this.#nodes[parentIndex]!;
      if (parent.dueMs <= node.dueMs) break;
      this.#place(parent, index);
      index = parentIndex;
    }
    this.#place(node, index);
  }

  #siftDown(node: N, start: number): void {
    let index = start;
    for (;;) {
      let childIndex = 2 * index + 1;
      let child = this.#nodes[childIndex];
      if (child === undefined) break;
      const right = this.#nodes[childIndex + 1];
      if (right !== undefined && right.dueMs < child.dueMs) {
        child = right;
        childIndex++;
      }
      if (child.dueMs >= node.dueMs) break;
      this.#place(child, index);
      index = childIndex;
    }
    this.#place(node, index);
  }
}
