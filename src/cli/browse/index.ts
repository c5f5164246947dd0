/** The logic of `ls`, `du` and `edit`. */

export { editKey } from "./edit.ts";
export { depthFlag, separatorFlag } from "./flags.ts";
export { Hierarchy, type HierarchyEntry, toEntryRecord } from "./hierarchy.ts";
export { treeLines } from "./tree-lines.ts";
