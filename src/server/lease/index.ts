/**
 * Public entry point of the lessor, which tracks leases, their attached keys and their expiry on a replicated
 * lease clock.
 */
export { ExpiryHeap, type HeapNode, NOT_IN_HEAP } from "./expiry-heap.ts";
export type { LeaseRecord, LeaseSnapshot } from "./lease-record.ts";
export type { LeaseView } from "./lease-view.ts";
export * from "./lessor.ts";
export { minTtlSeconds } from "./min-ttl.ts";
