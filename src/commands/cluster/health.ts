/** Implements `metastore cluster health`, which checks whether each endpoint is healthy. */

import { Flags } from "@oclif/core";
import { checkMembers, memberLabel, retryFor, waitFlag } from "../../cli/cluster/index.ts";
import {
  CommandError,
  type Connected,
  ConnectedCommand,
  ExitWith,
  exitCode,
  isForbidden,
  type JsonRecord,
  type Output,
  withNewClient,
} from "../../cli/framework/index.ts";
import type { EndpointHealth, Member, MetaStoreClient, MetaStoreError } from "../../client/index.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { hexId } from "../../lib/text/format.ts";
import { conflictText, findConflict, identityText } from "../../monitor/index.ts";

export default class ClusterHealth extends ConnectedCommand {
  static override summary = "Check the health of each endpoint.";
  static override description =
    `An endpoint is healthy if it can serve a linearizable read, which requires a leader and a quorum, and no alarm is active. A learner cannot serve such reads; it is healthy while it follows a leader. If the endpoints belong to different clusters or timelines, none is healthy.

Exits with code 9 if some endpoints are unhealthy, with code 4 if none can serve the read or responds as a learner, and with code 5 if all reject the credentials.`;
  static override hiddenAliases = ["endpoint:health", "health"];
  static override examples = [
    "<%= config.bin %> <%= command.id %> --endpoints 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379",
    "<%= config.bin %> <%= command.id %> --cluster -o json | jq -e .healthy",
    "<%= config.bin %> <%= command.id %> --members 3 --wait 5m",
  ];
  static override flags = {
    cluster: Flags.boolean({
      description:
        "Check every started member of the cluster at its first advertised client URL, instead of the --endpoints. A member is unhealthy if another one responds there.",
    }),
    members: Flags.integer({
      description:
        "Require exactly this many members, all voting and healthy, or exit with code 9. A NOSPACE alarm is ignored. They are checked at their advertised addresses, with the schemes of --endpoints.",
      helpValue: "<count>",
      min: 1,
      exclusive: ["cluster"],
    }),
    wait: waitFlag({
      description: "With --members, how long to wait for that state. Default: 0.",
      dependsOn: ["members"],
    }),
  };

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(ClusterHealth);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    const { members: count, wait: waitMs = 0 } = flags;
    // With --wait, members may still be starting, so only the check after the wait reports unreachable endpoints.
    if (count !== undefined || flags.cluster) await assertOneCluster(connected, waitMs > 0 ? undefined : out);
    let results: ExplainedHealth[];
    if (count !== undefined) {
      results = await retryFor(waitMs, connected, () => requireMembers(count, connected));
      if (waitMs > 0) await assertOneCluster(connected, out);
      if (results.some(({ alarms }) => alarms.length > 0))
        out.notice(
          `the NOSPACE alarm is active, so writes fail; "${commandText("doctor")}" shows how to clear it`,
        );
    } else if (flags.cluster) results = await checkAllMembers(connected);
    else results = await connected.client.maintenance.endpointHealth();
    if (this.isOver) return;
    const healths = await Promise.all(
      withConflicts(results).map(async (health) => ({
        ...health,
        reason: health.reason ?? (await reasonOf(health, connected)),
      })),
    );
    const isHealthy = healths.every((health) => health.isHealthy);
    if (out.format === "json") await out.json({ healthy: isHealthy, endpoints: healths.map(toRecord) });
    else if (out.format === "jsonl") for (const health of healths) await out.json(toRecord(health));
    else if (out.format === "table") {
      await out.table(
        ["ENDPOINT", "HEALTH", "TOOK", "ERROR"],
        healths.map((health) => [
          health.endpoint,
          health.isHealthy ? "ok" : "unhealthy",
          tookText(health),
          health.reason ?? "",
        ]),
      );
    } else for (const health of healths) await out.line(healthLine(health));
    if (isHealthy) return;
    if (healths.every(({ error }) => isForbidden(error))) throw healths[0]!.error;
    throw new ExitWith(
      healths.every((health) => health.error !== undefined && !isLearner(health))
        ? exitCode.unavailable
        : exitCode.partial,
    );
  }
}

/** An endpoint's health, with the reason if it is unhealthy. */
interface ExplainedHealth extends EndpointHealth {
  readonly reason?: string | undefined;
}

/** Marks every endpoint that has responded as unhealthy, if their clusters or timelines differ. */
function withConflicts(healths: readonly ExplainedHealth[]): readonly ExplainedHealth[] {
  if (!findConflict(healths.map(({ endpoint, header }) => ({ endpoint, identity: header })))) return healths;
  return healths.map((health) => {
    const reason = health.header && `${conflictText}, and this one has ${identityText(health.header)}`;
    return reason === undefined ? health : { ...health, isHealthy: false, reason };
  });
}

/**
 * Throws CommandError if the endpoints from which the member list is read differ in their cluster or timeline.
 * @param out - If given, it receives a notice for each endpoint that does not respond.
 */
async function assertOneCluster({ client }: Connected, out: Output | undefined): Promise<void> {
  if (client.endpoints.length === 1) return;
  const statuses = await client.maintenance.endpointStatus();
  for (const { endpoint, error } of statuses)
    if (error !== undefined)
      out?.notice(`could not check to which cluster ${endpoint} belongs: ${error.message}`);
  const conflict = findConflict(
    statuses.map(({ endpoint, status }) => ({ endpoint, identity: status?.header })),
  );
  if (conflict !== undefined)
    throw new CommandError(
      "FAILED_PRECONDITION",
      exitCode.partial,
      conflict,
      `run "${commandText("doctor")}"`,
    );
}

/**
 * Returns the health of every member. Throws CommandError unless there are `count` members, all voting and healthy.
 * NOSPACE is ignored, because it outlasts the rollout that raises the quota.
 */
async function requireMembers(count: number, connected: Connected): Promise<EndpointHealth[]> {
  const members = await checkMembers(connected);
  const healths = members.flatMap(({ check }) => check?.health ?? []);
  const names = members.map(({ member }) => memberLabel(member)).sort();
  const problems = [
    members.length === count ? undefined : `the member list has ${members.length}: ${names.join(", ")}`,
    ...members.map(({ member, problem }) => problem && `${memberLabel(member)} ${problem}`),
    alarmsText(healths.flatMap(({ alarms }) => alarms).filter(({ type }) => type !== "noSpace")),
  ].filter((problem) => problem !== undefined);
  if (problems.length === 0) return healths.map((health) => ({ ...health, isHealthy: true }));
  throw new CommandError(
    "FAILED_PRECONDITION",
    exitCode.partial,
    `expected ${count} healthy voting ${count === 1 ? "member" : "members"}, but ${problems.join("; ")}`,
    `read the log of each member that is missing or unhealthy, or run "${commandText("doctor")}"`,
  );
}

async function checkAllMembers(connected: Connected): Promise<ExplainedHealth[]> {
  const { members } = await connected.client.cluster.memberList({ serializable: true });
  // A member that has never started has no client URL, so it is not checked.
  const checks = members
    .filter(({ clientUrls }) => clientUrls.length > 0)
    .map((member) =>
      withNewClient(connected, (client) => checkAdvertised(member, client), member.clientUrls.slice(0, 1)),
    );
  return await Promise.all(checks);
}

/** Also checks the member id in the response, because every URL with localhost leads to the local member. */
async function checkAdvertised(
  member: Member,
  { cluster, maintenance }: MetaStoreClient,
): Promise<ExplainedHealth> {
  const health = (await maintenance.endpointHealth())[0]!;
  // A gRPC proxy lists itself with the id 0, and forwards the headers of the members.
  if (!health.isHealthy || member.id === 0n) return health;
  // A learner serves no member list, and etcd may deny the status to a user without the root role.
  const identified = isLearner(health) ? maintenance.status() : cluster.memberList({ serializable: true });
  try {
    const id = (await identified).header?.memberId ?? 0n;
    if (id === member.id) return health;
    const reason = `${memberLabel(member)} advertises this address, but member ${hexId(id)} responds; correct --advertise-client-urls`;
    return { ...health, isHealthy: false, reason };
  } catch (error) {
    return { ...health, isHealthy: false, error: error as MetaStoreError };
  }
}

function toRecord(health: ExplainedHealth): JsonRecord {
  const { reason } = health;
  return {
    endpoint: health.endpoint,
    healthy: health.isHealthy,
    tookMs: Math.round(health.tookMs * 1_000) / 1_000,
    ...(isLearner(health) ? { learner: true } : {}),
    ...(reason === undefined ? {} : { error: reason }),
  };
}

function tookText({ tookMs }: EndpointHealth): string {
  return `${tookMs.toFixed(3)}ms`;
}

function isLearner({ error }: EndpointHealth): boolean {
  return error?.etcdCode === "learner";
}

async function reasonOf(health: EndpointHealth, connected: Connected): Promise<string | undefined> {
  const { isHealthy, error, alarms } = health;
  if (isHealthy) return undefined;
  if (isLearner(health)) {
    return connected.options.user === undefined
      ? "learner has no leader"
      : "a learner cannot verify a password, so its state is unknown";
  }
  if (error !== undefined) {
    const { causeText } = await import("../../cli/framework/errors/connection-diagnosis.ts");
    return await causeText(error, connected);
  }
  return alarmsText(alarms);
}

function alarmsText(alarms: EndpointHealth["alarms"]): string | undefined {
  if (alarms.length === 0) return undefined;
  const names = alarms.map(({ type }) => type.toUpperCase());
  return `active alarms: ${[...new Set(names)].join(", ")}`;
}

/**
 * Formats an endpoint's health as one line. The wording follows `etcdctl endpoint health`, because scripts
 * search for that text.
 */
function healthLine(health: ExplainedHealth): string {
  const { endpoint, isHealthy } = health;
  if (isHealthy && isLearner(health)) return `${endpoint} is healthy: a learner that follows the leader`;
  return isHealthy
    ? `${endpoint} is healthy: successfully committed proposal: took = ${tookText(health)}`
    : `${endpoint} is unhealthy: ${health.reason ?? "unknown"}`;
}
