/** The hierarchy of keys that `ls`, `du` and `browse` show. */

export { depthFlag, separatorFlag } from "./flags.ts";
export { Hierarchy, type HierarchyEntry, type Levels, subPrefixesOf } from "./hierarchy.ts";
