/** The logic of `mirror`, which copies a prefix from one cluster to another and keeps the copy current. See ../DESIGN.md. */

export { assertDistinct, type Clusters, leaseModes, readHeader } from "./clusters.ts";
export { type MirrorEvent, runMirror } from "./run.ts";
export { verify } from "./verify.ts";
