/**
 * Public entry point of the lessor, the component that tracks leases, the keys attached to them, and when
 * they expire.
 */
export { ExpiryHeap, type HeapNode, NOT_IN_HEAP } from "./expiry-heap.ts";
export type { LeaseRecord, LeaseSnapshot } from "./lease-record.ts";
export type { LeaseView } from "./lease-view.ts";
export * from "./lessor.ts";
export { minTtlSeconds } from "./min-ttl.ts";
