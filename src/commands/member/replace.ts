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
/** After a change of leaders the others count as connected again only when some seconds have passed. */
const addPatienceMs = 30_000;

export default class MemberReplace extends ConnectedCommand {
  static override summary = "Put a new member in the place of one that is lost, or to go.";
  static override description =
    `Removes OLD, adds the new one as a learner, prints the command that starts it, waits until it has caught up, and gives it its vote if OLD had one. Refused, before anything changes, when the others could not form a quorum.

Start the new member, with an empty data directory, while this command waits. Interrupted, it goes on when it is run again.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> n3 --name n4 --peer-urls http://10.0.0.4:2380",
    "<%= config.bin %> <%= command.id %> f47d65768e3e6222 --name n3 --peer-urls http://10.0.0.3:2380",
  ];
  static override args = { member: memberArg };
  static override flags = {
    name: Flags.string({ required: true, description: "The name that the new one will have" }),
    "peer-urls": Flags.string({
      required: true,
      description:
        "Where the other members will find it, separated by commas; those of OLD may be used again",
      helpValue: "<http://host:port,...>",
    }),
  };

  #remaining: MetaStoreClient | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(MemberReplace);
    const out = this.outputFor(flags);
    const { name } = flags;
    if (name === "") throw new UsageError("the name is empty", "give the new member a name");
    const peerUrls = parsePeerUrls(flags["peer-urls"]);
    const connected = await this.connect(flags);
    const list = await connected.client.cluster.memberList({ serializable: true });
    const begun = findReplacement(list.members, args.member, peerUrls);
    const old = begun === undefined ? findMember(list.members, args.member) : undefined;
    const { cluster } =
      old === undefined ? connected.client : await this.#remove(old, connected, list, { name, peerUrls });
    if (old !== undefined) {
      const rest = `metastore member add ${shellWord(name)} --peer-urls ${shellWord(peerUrls.join(","))} --learner`;
      const news = `removed ${memberLabel(old)}; if this is interrupted run it again, and where ${args.member} is unknown then:`;
      out.notice(withProgramName(`${news} ${rest}`));
    }
    const added =
      begun === undefined
        ? await until(() => cluster.memberAdd(peerUrls, { learner: true }), isUnsettled, addPatienceMs)
        : { ...list, member: begun };
    const { command, note } = joinInstructions(added, name);
    const id = toHexId(added.member.id);
    const removed = old === undefined ? {} : { removed: toHexId(old.id) };
    if (out.isJson) await out.json({ ...removed, member: toMemberRecord(added.member), command });
    else {
      const place = old === undefined ? "" : ` in place of ${toHexId(old.id)}`;
      await out.line(`Member ${id} added as learner${place}\n\nStart it with:\n${command}\n`);
      if (note !== undefined) out.notice(note);
    }
    if (old?.isLearner) return;
    out.notice(
      withProgramName(`waiting until ${name} has caught up; after Ctrl-C: metastore member promote ${id}`),
    );
    const promoted = await until(() => promote(cluster, added.member.id), isNotReady);
    const now = promoted.members.find((member) => member.id === added.member.id) ?? added.member;
    if (out.isJson) await out.json({ promoted: toMemberRecord(now) });
    else await out.line(`Member ${id} promoted in cluster ${toHexId(promoted.header.clusterId)}`);
  }

  /** Answers a client of the others: the one that goes answers no longer. */
  async #remove(
    old: Member,
    connected: Connected,
    { members }: Pick<MemberList, "members">,
    successor: Parameters<typeof assertReplaceable>[2],
  ): Promise<MetaStoreClient> {
    const running = await runningOf(connected, members);
    assertReplaceable(members, old, successor, ({ id }) => running.has(id));
    running.delete(old.id);
    const { library, options } = connected;
    this.#remaining = library.connect({ ...options, endpoints: [...running.values()] });
    await this.#remaining.cluster.memberRemove(old.id);
    return this.#remaining;
  }

  protected override async dispose(): Promise<void> {
    this.#remaining?.close();
    await super.dispose();
  }
}

/** Where those members are reached that answer, by id: an operator may not reach them where they tell clients to come. */
async function runningOf(
  { client, library, options }: Connected,
  members: readonly Member[],
): Promise<Map<bigint, string>> {
  const told = members.flatMap(({ clientUrls }) => clientUrls.slice(0, 1));
  const all = library.connect({ ...options, endpoints: [...client.endpoints, ...told] });
  try {
    const running = new Map<bigint, string>();
    for (const { endpoint, status } of await all.maintenance.statuses()) {
      if (status?.header !== undefined) running.set(status.header.memberId, endpoint);
    }
    return running;
  } finally {
    all.close();
  }
}

/** The members, once it votes: where the answer to an earlier call was lost it may do so already. */
async function promote(cluster: MetaStoreClient["cluster"], id: bigint): Promise<MemberList> {
  try {
    return await cluster.memberPromote(id);
  } catch (error) {
    if ((error as MetaStoreError).etcdCode !== "memberNotLearner") throw error;
    return await cluster.memberList();
  }
}

/** Again while the cluster says that it will do, some time. */
async function until<T>(
  work: () => Promise<T>,
  isPassing: (error: MetaStoreError) => boolean,
  patienceMs = Number.POSITIVE_INFINITY,
): Promise<T> {
  const endMs = performance.now() + patienceMs;
  for (;;) {
    try {
      return await work();
    } catch (error) {
      if (!isPassing(error as MetaStoreError) || performance.now() > endMs) throw error;
      await sleep(retryMs);
    }
  }
}

/** Also where the member that is asked has yet to apply that the old learner is gone. */
function isUnsettled({ etcdCode }: MetaStoreError): boolean {
  return etcdCode === "unhealthy" || etcdCode === "learnerTooMany";
}

/** Also while the leader changes. */
function isNotReady({ etcdCode, code }: MetaStoreError): boolean {
  return etcdCode === "learnerNotReady" || code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED";
}
