/** Converts the data directory of a release that had no timelines. See ../DESIGN.md. */

export { type EarlierMember, type EarlierMemberOptions, openEarlierMember } from "./earlier-member.ts";
export { assertNotMidway, finishMigration, replaceFiles } from "./replace-files.ts";
