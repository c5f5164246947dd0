/** Helpers for the commands that take or print cluster members. */

import type { Member } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { hexId } from "../../lib/text/format.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";

/**
 * Finds a member by its name, or by its hexadecimal id as printed by `member list`.
 * @throws CommandError if no member matches.
 * @throws UsageError if more than one member matches.
 */
export function findMember(members: readonly Member[], text: string): Member {
  const id = /^(?:0x)?([0-9a-f]{1,16})$/i.exec(text)?.[1];
  const found = members.filter(
    (member) =>
      (text !== "" && member.name === text) || (id !== undefined && member.id === BigInt(`0x${id}`)),
  );
  if (found.length > 1) {
    throw new UsageError(
      `${JSON.stringify(text)} matches ${found.length} members: ${found.map(({ id }) => hexId(id)).join(", ")}`,
      `use the member id shown by "${commandText("member list")}"`,
    );
  }
  if (found[0] !== undefined) return found[0];
  const nameless = members.filter((member) => !hasStarted(member));
  const ids = nameless.map(({ id, peerUrls }) => `${hexId(id)} (${peerUrls.join(",")})`);
  throw new CommandError(
    "NOT_FOUND",
    exitCode.notFound,
    `no member has the id or name ${JSON.stringify(text)}`,
    nameless.length === 0
      ? `${commandText("member list")} shows ids and names`
      : `a member has no name until it has started; use its id: ${ids.join(", ")}`,
  );
}

/**
 * Formats a member for messages as "n1 (8e9e05c52164694d)", or as the id alone if the member has no name yet.
 */
export function memberLabel({ id, name }: Member): string {
  return name === "" ? hexId(id) : `${name} (${hexId(id)})`;
}

/** @throws UsageError if one of `members` has the name. A new member with that name could not start. */
export function assertUnusedName(members: readonly Member[], name: string): void {
  const owner = members.find((member) => member.name === name);
  if (owner === undefined) return;
  throw new UsageError(`${memberLabel(owner)} already has this name`, "give the new member another name");
}

/** Returns whether the member has ever started. A member publishes its name the first time it serves. */
export function hasStarted({ name }: Member): boolean {
  return name !== "";
}

/** Converts a member to its record in JSON output. */
export function toMemberRecord(member: Member): JsonRecord {
  return {
    id: hexId(member.id),
    name: member.name,
    started: hasStarted(member),
    learner: member.isLearner,
    peerUrls: member.peerUrls,
    clientUrls: member.clientUrls,
  };
}

/**
 * Parses the comma-separated value of `--peer-urls`.
 * @throws UsageError if the list is empty or a URL is not of the form http(s)://HOST:PORT.
 */
export function parsePeerUrls(text: string): string[] {
  const urls = text
    .split(",")
    .map((url) => url.trim())
    .filter((url) => url !== "");
  const invalid = urls.find((url) => !/^https?:\/\/[^/?#@\s]+:\d{1,5}$/.test(url));
  if (invalid !== undefined || urls.length === 0) {
    throw new UsageError(
      `--peer-urls: ${JSON.stringify(invalid ?? text)} is not a URL of the form http://HOST:PORT`,
      "specify the address at which the other members can reach this member, such as http://10.0.0.4:2380",
    );
  }
  return urls;
}
