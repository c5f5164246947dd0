/** The logic of `ls`, `tree`, `du` and `edit`. */

export { editKey } from "./edit.ts";
export { depthFlag, prefixArg, separatorFlag } from "./flags.ts";
export { Hierarchy, type HierarchyEntry, toEntryRecord } from "./hierarchy.ts";
