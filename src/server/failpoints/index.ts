/** Fault injection for tests, using gofail's protocol and etcd's failpoint names. See ../DESIGN.md. */

export { openFailpoints } from "./open.ts";
export type { FailpointHooks } from "./wrappers.ts";
