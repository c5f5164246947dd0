/** Faults on demand, for tests: gofail's protocol, under etcd's names. */

export { openFailpoints } from "./open.ts";
export type { FailingParts } from "./wrappers.ts";
