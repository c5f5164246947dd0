/** The routes under `/v1/members`, which list, add, promote and remove members. */

import { z } from "zod";
import type { Member } from "../../../../../codec/index.ts";
import { clientFlags } from "../../../../../lib/client-flags.ts";
import { commandTextFor, plainInvocation, type Word } from "../../../../../lib/text/command-text.ts";
import { hexId } from "../../../../../lib/text/format.ts";
import { ProblemError } from "../problem.ts";
import { defineRoute, type Reply, type RestRequest, type Route } from "../route.ts";
import { flagOption, hexIdSchema } from "../schemas.ts";
import { memberSchema } from "./sample-schema.ts";
import { memberJson, sortedById } from "./status-collector.ts";

/** The largest member number (`--id`). */
export const MEMBER_NUMBER_MAX = 65_535;

type MemberRequest = Pick<RestRequest, "operations" | "call">;

const memberHeader = { "X-Metastore-Member": "The member's id." };
const params = z.object({
  id: hexIdSchema.transform((text) => BigInt(`0x${text}`)).describe("The member's id in hexadecimal."),
});

const listMembers = defineRoute({
  method: "GET",
  path: "/v1/members",
  id: "listMembers",
  tag: "Members",
  summary: "List the members",
  description: "Returns the members of the cluster, ordered by id.",
  rpc: "/etcdserverpb.Cluster/MemberList",
  query: z.object({ serializable: flagOption("Return this member's list without contacting the leader.") }),
  responses: { 200: { description: "The members.", schema: z.object({ members: z.array(memberSchema) }) } },
  async handle({ operations, call, query }) {
    const members = await operations.members(!query.serializable, call);
    return { status: 200, json: { members: sortedById(members).map(memberJson) } };
  },
});

const newMemberSchema = z.strictObject({
  peerUrls: z.array(z.string()).min(1).describe("The URLs at which other members reach the new member."),
  isLearner: z.boolean().default(false).describe("Add a learner, which does not vote until it is promoted."),
  number: z
    .int()
    .min(1)
    .max(MEMBER_NUMBER_MAX)
    .optional()
    .describe("The `--id` that the member will be started with. If it is given, the response has `command`."),
});

const addedMemberSchema = z.object({
  id: hexIdSchema,
  name: z.string().describe("The `number` of the request, or empty if it had none."),
  peerUrls: z.array(z.string()),
  isLearner: z
    .boolean()
    .describe(
      "Also true for a voter that joins as a learner and is promoted automatically once it has caught up.",
    ),
  command: z.string().optional().describe("The command that starts the new member."),
});

/** Adds a member and returns the 201 response. Rejects with status 409 if a member already has the number. */
export async function addMember(
  { operations, call }: MemberRequest,
  { peerUrls, isLearner, number }: z.output<typeof newMemberSchema>,
): Promise<Reply> {
  const name = number === undefined ? "" : String(number);
  if (name !== "") {
    const members = await operations.asRoot(call, () => operations.members(false, call));
    const existing = members.find((member) => member.name === name);
    if (existing !== undefined) {
      throw new ProblemError(
        409,
        "member-exists",
        `member ${name} already exists (id ${hexId(existing.id)})`,
        `choose an unused number, or remove the existing member with DELETE /v1/members/${hexId(existing.id)}`,
      );
    }
  }
  const { member, members } = await operations.memberAdd({ peerUrls, isLearner }, call);
  const json: z.infer<typeof addedMemberSchema> = {
    id: hexId(member.id),
    name,
    peerUrls: [...member.peerUrls],
    isLearner: member.isLearner,
    command: name === "" ? undefined : joinCommand(name, member.id, members),
  };
  return { status: 201, headers: { "X-Metastore-Member": json.id }, json };
}

const postMember = defineRoute({
  method: "POST",
  path: "/v1/members",
  id: "addMember",
  tag: "Members",
  summary: "Add a member",
  description: "Adds a member to the cluster. Start it afterwards. This requires the root role.",
  rpc: "/etcdserverpb.Cluster/MemberAdd",
  body: newMemberSchema,
  audited: (member) => member,
  responses: {
    201: { description: "The member was added.", schema: addedMemberSchema, headers: memberHeader },
  },
  errors: {
    409: "The number or a peer URL is in use, the cluster has too many learners, or too few members have started.",
  },
  handle: (request) => addMember(request, request.body),
});

/** Removes a member and returns the 204 response. */
export async function removeMember({ operations, call }: MemberRequest, id: bigint): Promise<Reply> {
  await operations.memberRemove(id, call);
  return { status: 204, headers: { "X-Metastore-Member": hexId(id) } };
}

const deleteMember = defineRoute({
  method: "DELETE",
  path: "/v1/members/{id}",
  id: "removeMember",
  tag: "Members",
  summary: "Remove a member",
  description: "Removes a member from the cluster. The member then exits. This requires the root role.",
  rpc: "/etcdserverpb.Cluster/MemberRemove",
  params,
  responses: { 204: { description: "The member was removed.", headers: memberHeader } },
  errors: { 404: "No member has this id.", 409: "Too few started members would remain." },
  handle: (request) => removeMember(request, request.params.id),
});

const promoteMember = defineRoute({
  method: "POST",
  path: "/v1/members/{id}/promote",
  id: "promoteMember",
  tag: "Members",
  summary: "Promote a learner",
  description: "Makes a learner a voting member. This requires the root role.",
  rpc: "/etcdserverpb.Cluster/MemberPromote",
  params,
  responses: { 204: { description: "The member was promoted." } },
  errors: { 404: "No member has this id.", 409: "The member is not a learner, or has not caught up yet." },
  async handle({ operations, call, params }) {
    await operations.memberPromote(params.id, call);
    return { status: 204 };
  },
});

export const memberRoutes: readonly Route[] = [listMembers, postMember, deleteMember, promoteMember];

/**
 * Returns the "metastore serve" command line that starts a newly added member.
 *
 * By default, a member started with `--id N` takes the Nth URL in `--cluster` as its peer URL. If that would
 * be the wrong URL, the command also sets `--initial-advertise-peer-urls`.
 */
export function joinCommand(number: string, id: bigint, members: readonly Member[]): string {
  const ordered = members
    .map((member) => ({ url: member.peerUrls[0] ?? "", rank: member.id === id ? number : member.name }))
    .sort((left, right) => rankOf(left.rank) - rankOf(right.rank));
  const own = members.find((member) => member.id === id)?.peerUrls[0] ?? "";
  const urls = ordered.map(({ url }) => url);
  const position = urls.indexOf(own) + 1;
  const args: Word[] = [["--id", number], ["--cluster", urls.join(",")], ["--join"]];
  if (String(position) !== number) args.push(["--initial-advertise-peer-urls", own]);
  const others = members.filter((member) => member.id !== id);
  args.push(...clientFlags([own], others));
  return commandTextFor(plainInvocation, "serve", ...args);
}

/** Returns the sort key of a member name. Members without a numeric name sort last. */
function rankOf(name: string): number {
  return /^[1-9]\d{0,4}$/.test(name) ? Number(name) : Number.MAX_SAFE_INTEGER;
}
