/** Implements `metastore member replace`, which removes a member and adds a new member in its place. */

import { setTimeout as sleep } from "node:timers/promises";
import { Flags } from "@oclif/core";
import {
  assertReplaceable,
  type Connected,
  ConnectedCommand,
  findMember,
  findReplacement,
  joinInstructions,
  memberArg,
  memberLabel,
  parsePeerUrls,
  shellWord,
  toHexId,
  toMemberRecord,
  withProgramName,
} from "../../cli/index.ts";
import type { Member, MemberList, MetaStoreClient, MetaStoreError } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";

const retryMs = 500;
/**
 * How long to retry adding the new member. After a leader change, members count as connected only after a few
 * seconds.
 */
const addTimeoutMs = 30_000;

export default class MemberReplace extends ConnectedCommand {
  static override summary = "Replace a failed or retiring member with a new one.";
  static override description =
    `Removes MEMBER, adds the new member as a learner, and prints the command that starts it. If MEMBER was a voting member, the command then waits for the new member to catch up and promotes it. Fails without changing anything if the remaining members could not form a quorum.

Start the new member with an empty data directory while this command is waiting. If the command is interrupted, run it again to resume; if that fails, use the commands that it printed.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> n3 --name n4 --peer-urls http://10.0.0.4:2380",
    "<%= config.bin %> <%= command.id %> f47d65768e3e6222 --name n3 --peer-urls http://10.0.0.3:2380",
  ];
  static override args = { member: memberArg };
  static override flags = {
    name: Flags.string({ required: true, description: "Name of the new member." }),
    "peer-urls": Flags.string({
      required: true,
      description:
        "Comma-separated URLs at which the other members can reach the new member. The old member's URLs can be reused.",
      helpValue: "<http://host:port,...>",
    }),
    "no-wait": Flags.boolean({
      description:
        'Exit as soon as the learner is added. Start it, and then promote it with "metastore member promote".',
    }),
  };

  #remaining: MetaStoreClient | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(MemberReplace);
    const out = this.outputFor(flags);
    const { name } = flags;
    if (name === "") throw new UsageError("the member name is empty", "specify a name for the new member");
    const peerUrls = parsePeerUrls(flags["peer-urls"]);
    const connected = await this.connect(flags);
    const list = await connected.client.cluster.memberList({ serializable: true });
    const existingLearner = findReplacement(list.members, args.member, peerUrls);
    const old = existingLearner === undefined ? findMember(list.members, args.member) : undefined;
    const { cluster } =
      old === undefined ? connected.client : await this.#remove(old, connected, list, { name, peerUrls });
    if (old !== undefined) {
      const rest = `metastore member add ${shellWord(name)} --peer-urls ${shellWord(peerUrls.join(","))} --learner`;
      const notice = `removed ${memberLabel(old)}; if this command is interrupted, run it again. If the second run cannot find ${args.member}, add the new member with: ${rest}`;
      out.notice(withProgramName(this.hintFor(notice)));
    }
    const added =
      existingLearner === undefined
        ? await retry(() => cluster.memberAdd(peerUrls, { learner: true }), isTransientAddError, addTimeoutMs)
        : { ...list, member: existingLearner };
    const { command, note } = joinInstructions(added, name);
    const id = toHexId(added.member.id);
    const removed = old === undefined ? {} : { removed: toHexId(old.id) };
    if (out.isJson) await out.json({ ...removed, member: toMemberRecord(added.member), command });
    else {
      const summary =
        old === undefined
          ? `Member ${id} added as learner`
          : `Member ${id} added as learner in place of ${toHexId(old.id)}`;
      await out.line(`${summary}\n\nStart it with:\n${command}\n`);
      if (note !== undefined) out.notice(note);
    }
    if (old?.isLearner || flags["no-wait"]) return;
    out.notice(
      withProgramName(
        this.hintFor(
          `waiting for ${name} to catch up; if interrupted, finish with: metastore member promote ${id}`,
        ),
      ),
    );
    const promoted = await retry(() => promote(cluster, added.member.id), isTransientPromoteError);
    const now = promoted.members.find((member) => member.id === added.member.id) ?? added.member;
    if (out.isJson) await out.json({ promoted: toMemberRecord(now) });
    else await out.line(`Member ${id} promoted in cluster ${toHexId(promoted.header.clusterId)}`);
  }

  /**
   * Removes the member that is being replaced. Returns a new client that connects only to the remaining
   * members.
   */
  async #remove(
    old: Member,
    connected: Connected,
    { members }: Pick<MemberList, "members">,
    successor: Parameters<typeof assertReplaceable>[2],
  ): Promise<MetaStoreClient> {
    const running = await findRunningMembers(connected, members);
    assertReplaceable(members, old, successor, ({ id }) => running.has(id));
    running.delete(old.id);
    const { library, options } = connected;
    this.#remaining = library.connect({ ...options, endpoints: [...running.values()] });
    await this.#remaining.cluster.memberRemove(old.id);
    return this.#remaining;
  }

  protected override async dispose(): Promise<void> {
    this.#remaining?.destroy();
    await super.dispose();
  }
}

/**
 * Returns the endpoint of each member that responds, by member id. Both the given endpoints and the
 * advertised client URLs are tried, because the latter may be unreachable from this host.
 */
async function findRunningMembers(
  { client, library, options }: Connected,
  members: readonly Member[],
): Promise<Map<bigint, string>> {
  const advertised = members.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const all = library.connect({ ...options, endpoints: [...client.endpoints, ...advertised] });
  try {
    const running = new Map<bigint, string>();
    for (const { endpoint, status } of await all.maintenance.endpointStatus()) {
      if (status?.header !== undefined) running.set(status.header.memberId, endpoint);
    }
    return running;
  } finally {
    all.destroy();
  }
}

/**
 * Promotes a learner and returns the member list. Also succeeds if the member is already a voter, which happens if the
 * response to an earlier attempt was lost.
 */
async function promote(cluster: MetaStoreClient["cluster"], id: bigint): Promise<MemberList> {
  try {
    return await cluster.memberPromote(id);
  } catch (error) {
    if ((error as MetaStoreError).etcdCode !== "memberNotLearner") throw error;
    return await cluster.memberList();
  }
}

/**
 * Calls `work` again each time it fails with a transient error. Rethrows the error once `timeoutMs` has passed; by
 * default, there is no time limit.
 */
async function retry<T>(
  work: () => Promise<T>,
  isTransient: (error: MetaStoreError) => boolean,
  timeoutMs = Number.POSITIVE_INFINITY,
): Promise<T> {
  const endMs = performance.now() + timeoutMs;
  for (;;) {
    try {
      return await work();
    } catch (error) {
      if (!isTransient(error as MetaStoreError) || performance.now() > endMs) throw error;
      await sleep(retryMs);
    }
  }
}

/**
 * Returns whether a failed request to add a learner is worth retrying. It is if the error is "unhealthy
 * cluster" or "too many learners". The second error can mean that the server has not yet applied the removal
 * of a previous learner.
 */
function isTransientAddError({ etcdCode }: MetaStoreError): boolean {
  return etcdCode === "unhealthy" || etcdCode === "learnerTooMany";
}

/**
 * Returns whether a failed learner promotion is worth retrying. It is if the learner is still catching up or
 * the cluster is temporarily unavailable.
 */
function isTransientPromoteError({ etcdCode, code }: MetaStoreError): boolean {
  return etcdCode === "learnerNotReady" || code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED";
}
