/** Implements `metastore member replace`, which removes a member and adds a new member in its place. */

import { setTimeout as sleep } from "node:timers/promises";
import { Flags } from "@oclif/core";
import { confirmHandover, dropHistoryFlag } from "../../cli/cluster/history-handover.ts";
import {
  assertUnusedName,
  findMember,
  joinInstructions,
  memberArg,
  memberLabel,
  parsePeerUrls,
  toMemberRecord,
} from "../../cli/cluster/index.ts";
import { CommandError, exitCode } from "../../cli/framework/errors/exit-codes.ts";
import { type Connected, ConnectedCommand, hexId } from "../../cli/framework/index.ts";
import type {
  EndpointStatus,
  Member,
  MemberList,
  MetaStoreClient,
  MetaStoreError,
} from "../../client/index.ts";
import { docsPointer } from "../../lib/docs-pointer.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";

const retryMs = 500;
/**
 * How long to retry adding the new member. After a leader change, members count as connected only after a few
 * seconds.
 */
const addTimeoutMs = 30_000;
/** Maximum wait for the read that confirms a quorum. It leaves time for several elections. */
const quorumReadMsMax = 10_000;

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
    yes: dropHistoryFlag,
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
    if (old !== undefined)
      await confirmHandover(connected, { members: list.members, leaving: [old] }, out, flags.yes);
    const { cluster } =
      old === undefined ? connected.client : await this.#remove(old, connected, list, { name, peerUrls });
    if (old !== undefined) {
      const rest = commandText("member add", name, ["--peer-urls", peerUrls.join(",")], ["--learner"]);
      const notice = `removed ${memberLabel(old)}; if this command is interrupted, run it again. If the second run cannot find ${args.member}, add the new member with: ${rest}`;
      out.notice(notice);
    }
    const added =
      existingLearner === undefined
        ? await retry(() => cluster.memberAdd(peerUrls, { learner: true }), isTransientAddError, addTimeoutMs)
        : { ...list, member: existingLearner };
    const { command, note } = joinInstructions(added, name, old);
    const id = hexId(added.member.id);
    const removed = old === undefined ? {} : { removed: hexId(old.id) };
    if (out.isJson) await out.json({ ...removed, member: toMemberRecord(added.member), command });
    else {
      const summary =
        old === undefined
          ? `Member ${id} added as learner`
          : `Member ${id} added as learner in place of ${hexId(old.id)}`;
      await out.line(`${summary}\n\nStart it with:\n${command}\n`);
      out.notice(note);
    }
    if (old?.isLearner || flags["no-wait"]) return;
    out.notice(
      `waiting for ${name} to catch up; if interrupted, finish with: ${commandText("member promote", id)}`,
    );
    const promoted = await retry(() => promote(cluster, added.member), isTransientPromoteError);
    const now = promoted.members.find((member) => haveSameUrls(member, peerUrls)) ?? added.member;
    if (out.isJson) await out.json({ promoted: toMemberRecord(now) });
    else await out.line(`Member ${hexId(now.id)} promoted in cluster ${hexId(promoted.header.clusterId)}`);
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
    const running = await contactMembers(connected, members, old);
    const isReachable = ({ id }: Member): boolean => running.has(id);
    assertReplaceable(members, old, successor, isReachable);
    await assertQuorumWithout(old, members, isReachable, () => confirmQuorum(connected));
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
 * Returns the endpoint of each member that responds, by member id. The given endpoints are tried too, because the
 * advertised ones may be unreachable from this host.
 */
async function contactMembers(
  { client, library, options }: Connected,
  members: readonly Member[],
  old: Member,
): Promise<Map<bigint, string>> {
  const advertised = members.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const all = library.connect({ ...options, endpoints: [...client.endpoints, ...advertised] });
  // The old member's host is often gone, and waiting for it would use up the whole timeout.
  const haveOthersResponded = (results: readonly EndpointStatus[]): boolean =>
    members.every(({ id }) => id === old.id || results.some(({ status }) => status?.header?.memberId === id));
  const results = await all.maintenance.endpointStatusUntil(haveOthersResponded).finally(() => all.destroy());
  const running = new Map<bigint, string>();
  for (const { endpoint, status } of results)
    if (status?.header !== undefined) running.set(status.header.memberId, endpoint);
  return running;
}

/**
 * Returns true if the cluster serves a linearizable request, and false if the connected member knows no leader. Otherwise
 * the result is undefined, because the request may only have been slow.
 */
async function confirmQuorum({ client, timeoutMs }: Connected): Promise<boolean | undefined> {
  const read = client.cluster.memberList({ timeoutMs: Math.min(timeoutMs, quorumReadMsMax) });
  if (await read.catch(() => undefined)) return true;
  const status = await client.maintenance.status().catch(() => undefined);
  return status?.leader === 0n ? false : undefined;
}

/**
 * Promotes the new member and returns the member list. Also succeeds if the member is already a voter, which happens if the
 * response to an earlier attempt was lost, or if the leader has promoted it.
 */
async function promote(cluster: MetaStoreClient["cluster"], { id, peerUrls }: Member): Promise<MemberList> {
  try {
    return await cluster.memberPromote(id);
  } catch (error) {
    const { etcdCode } = error as MetaStoreError;
    if (etcdCode === "memberNotLearner") return await cluster.memberList();
    if (etcdCode !== "memberNotFound") throw error;
    // With --rejoin, the leader removes the learner, and then adds the same peer URLs under a new id.
    for (const endMs = performance.now() + addTimeoutMs; performance.now() < endMs; await sleep(retryMs)) {
      const successor = (await cluster.memberList()).members.find((member) => haveSameUrls(member, peerUrls));
      if (successor !== undefined && successor.id !== id) return await promote(cluster, successor);
    }
    throw error;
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

/**
 * Returns the learner that an interrupted run of `metastore member replace` has already added. Returns
 * undefined if the member being replaced is still in the cluster, or if no learner has the replacement's peer
 * URLs.
 * @param text - The name or id of the member being replaced.
 */
function findReplacement(
  members: readonly Member[],
  text: string,
  peerUrls: readonly string[],
): Member | undefined {
  const id = text.toLowerCase().replace(/^0x/, "");
  const exists = members.some((member) => member.name === text || member.id.toString(16) === id);
  return exists ? undefined : members.find((member) => member.isLearner && haveSameUrls(member, peerUrls));
}

/** The name and peer URLs of the new member that `member replace` adds. */
interface Successor {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/**
 * Checks that the membership allows a replacement.
 * @throws CommandError if the old member is the only voter.
 * @throws UsageError if another member is a learner or uses the new name or one of the new peer URLs, or if the
 *   replacement appears to have been done already.
 */
export function assertReplaceable(
  members: readonly Member[],
  old: Member,
  { name, peerUrls }: Successor,
  isReachable: (member: Member) => boolean,
): void {
  const others = members.filter(({ id }) => id !== old.id);
  const owner = others.find((member) => member.peerUrls.some((url) => peerUrls.includes(url)));
  if (owner !== undefined) {
    throw new UsageError(
      `${memberLabel(owner)} already uses one of these peer URLs`,
      "give the new member an unused address, or the address of the member that it replaces",
    );
  }
  assertUnusedName(others, name);
  const learner = others.find(({ isLearner }) => isLearner);
  if (learner !== undefined) {
    throw new UsageError(
      `${memberLabel(learner)} is still a learner`,
      `run "${commandText("member promote", learner.id.toString(16))}" or "${commandText("member remove", learner.id.toString(16))}", then retry`,
    );
  }
  if (haveSameUrls(old, peerUrls) && isReachable(old)) assertNotAlreadyReplaced(old, name);
  if (others.length === 0) {
    throw new CommandError(
      "FAILED_PRECONDITION",
      exitCode.runtime,
      `cannot replace ${memberLabel(old)}: it is the only voting member`,
      `run "${commandText("member add", "NAME", ["--peer-urls", "URL"], ["--learner"])}", start and promote the new member, then run "${commandText("member remove", old.id.toString(16))}"`,
    );
  }
}

/**
 * Guards against running `metastore member replace` twice by accident. Throws UsageError if the member to be
 * removed appears to be the one that the first run added. Call this only if that member is already running at
 * the peer URLs given for the replacement.
 */
function assertNotAlreadyReplaced(old: Member, name: string): void {
  const id = old.id.toString(16);
  if (old.isLearner) {
    throw new UsageError(
      `${memberLabel(old)} is a learner that is already running at the address given in --peer-urls`,
      `to finish an interrupted replacement, run "${commandText("member promote", id)}"; to replace this learner, stop it first`,
    );
  }
  if (old.name !== name) return;
  throw new UsageError(
    `${memberLabel(old)} is already running at the address given in --peer-urls`,
    'if an earlier "member replace" added this member, there is nothing left to do; to replace the member again, stop it first',
  );
}

/**
 * Checks that the other voters form a quorum, because the old member is removed before the new one is added. The members
 * that this host cannot reach may have a quorum even if the connected member knows no leader, so no error suggests a forced recovery.
 * @param hasQuorum - Asks the cluster, and resolves with undefined if that shows nothing.
 * @throws CommandError if no quorum is reachable, if the cluster might lose its quorum, or if that could not be checked.
 */
export async function assertQuorumWithout(
  old: Member,
  members: readonly Member[],
  isReachable: (member: Member) => boolean,
  hasQuorum: () => Promise<boolean | undefined>,
): Promise<void> {
  const count = (voters: readonly Member[]) => {
    const needed = Math.floor(voters.length / 2) + 1;
    const missing = voters.filter((member) => !isReachable(member));
    const running = voters.length - missing.length;
    return {
      isEnough: running >= needed,
      names: missing.map(memberLabel).join(", "),
      text: `${needed} of ${voters.length} voting members are needed, but ${running} ${running === 1 ? "is" : "are"} reachable from this host`,
    };
  };
  const voters = members.filter(({ isLearner }) => !isLearner);
  const now = count(voters);
  const reachHint =
    "If a member is already running, increase --timeout, or add an address at which this host reaches it to --endpoints";
  if (!now.isEnough) {
    const isConfirmed = await hasQuorum();
    if (isConfirmed === false) {
      throw new CommandError(
        "FAILED_PRECONDITION",
        exitCode.unavailable,
        `no quorum is reachable: ${now.text}, and the connected member knows no leader; nothing was changed`,
        `start ${now.names} first. ${reachHint}. If a majority cannot be started, see ${docsPointer("operations/troubleshooting.md", "A majority is permanently lost")}`,
      );
    }
    if (!isConfirmed) {
      throw new CommandError(
        "DEADLINE_EXCEEDED",
        exitCode.unavailable,
        `could not check whether the cluster has a quorum: ${now.names} did not respond, and a linearizable read failed; nothing was changed`,
        `increase --timeout, or add addresses at which this host reaches those members to --endpoints; "${commandText("doctor")}" shows whether the cluster has a quorum`,
      );
    }
  }
  const left = count(voters.filter(({ id }) => id !== old.id));
  if (left.isEnough) return;
  throw new CommandError(
    "FAILED_PRECONDITION",
    exitCode.unavailable,
    `the cluster has a quorum, but might lose it without ${memberLabel(old)}: ${left.text}; nothing was changed`,
    `start ${left.names} first. ${reachHint}`,
  );
}

function haveSameUrls({ peerUrls }: Member, others: readonly string[]): boolean {
  return peerUrls.length === others.length && peerUrls.every((url) => others.includes(url));
}
