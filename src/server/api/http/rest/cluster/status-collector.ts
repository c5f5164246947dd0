/** Collects the status and metrics of all members over the peer connections, for `GET /v1/cluster`. */

import type { z } from "zod";
import { alarmType, type Member } from "../../../../../codec/index.ts";
import type { ClusterStatus } from "../../../../../lib/api/rest-types.ts";
import { asBuffer } from "../../../../../lib/bytes.ts";
import type { Clock } from "../../../../../lib/clock.ts";
import { RequestError } from "../../../../../lib/errors.ts";
import { limits } from "../../../../../lib/limits.ts";
import type { MemberNode } from "../../../../node/index.ts";
import { type memberSampleSchema, type memberSchema, statusReportSchema } from "./sample-schema.ts";

/** A `MemberSample` in JSON, in which undefined fields are absent. */
type Sample = z.infer<typeof memberSampleSchema>;

/**
 * The `failure` text of a member whose status request timed out. The dashboards match on it
 * (`monitor/failure-text.ts`).
 */
const timedOutText = "request timed out";

/**
 * Collects the status of all members on demand. Callers share collections, so the load on the cluster does not
 * depend on the number of callers.
 */
export class StatusCollector {
  readonly #node: MemberNode;
  readonly #clock: Clock;
  #running: Promise<ClusterStatus<Sample>> | undefined;
  #latest: ClusterStatus<Sample> | undefined;
  #startedMs = 0;

  constructor(node: MemberNode, clock: Clock) {
    this.#node = node;
    this.#clock = clock;
  }

  /**
   * Returns the status of all members, from a collection that is in progress or that started less than
   * `clusterStatusIntervalMsMin` ago. A member whose status cannot be fetched has a `failure` text.
   */
  async status(): Promise<ClusterStatus<Sample>> {
    if (this.#running !== undefined) return await this.#running;
    const nowMs = this.#clock.nowMs();
    if (this.#latest !== undefined && nowMs - this.#startedMs < limits.clusterStatusIntervalMsMin)
      return this.#latest;
    this.#startedMs = nowMs;
    this.#running = this.#collect();
    try {
      this.#latest = await this.#running;
      return this.#latest;
    } finally {
      this.#running = undefined;
    }
  }

  async #collect(): Promise<ClusterStatus<Sample>> {
    const node = this.#node;
    return {
      clusterId: node.clusterId.toString(16),
      memberId: node.memberId.toString(16),
      time: new Date(this.#clock.wallMs()).toISOString(),
      alarms: node.state.alarms
        .list()
        .filter(({ alarm }) => alarm === alarmType.noSpace || alarm === alarmType.corrupt)
        .map(({ memberId, alarm }) => ({
          memberId: memberId.toString(16),
          type: alarm === alarmType.noSpace ? "NOSPACE" : "CORRUPT",
        })),
      members: await Promise.all(
        sortedById(node.state.membership.list()).map((member) => this.#sample(member)),
      ),
    };
  }

  async #sample(member: Member): Promise<Sample> {
    const endpoint = member.clientUrls[0]?.replace(/^https?:\/\//, "") ?? "-";
    const listed = { ...memberJson(member), endpoint, isLate: false };
    const startMs = this.#clock.nowMs();
    let report: Uint8Array;
    try {
      report = await this.#node.peerRpc.statusReportOf(member.id, limits.clusterStatusTimeoutMs);
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      const failure = this.#failureText(member, error);
      const hasResponded = this.#latest?.members.some(({ id, status }) => id === listed.id && status);
      return { ...listed, failure, isLate: failure === timedOutText && hasResponded === true };
    }
    const responseMs = this.#clock.nowMs() - startMs;
    try {
      return { ...listed, responseMs, ...statusReportSchema.parse(JSON.parse(asBuffer(report).toString())) };
    } catch {
      return { ...listed, failure: "invalid status report" };
    }
  }

  #failureText({ id, name }: Member, error: RequestError): string {
    if (this.#node.network.connectedSinceMs(id) === undefined)
      return name === "" ? "not started" : "not connected";
    if (error.code === "timeout") return timedOutText;
    if (error.code === "timeoutConnectionLost") return "connected, but no status";
    return error.message.replace(/^etcdserver: /, "");
  }
}

/** Returns the members in ascending order of their ids, as gRPC's MemberList does. */
export function sortedById(members: readonly Member[]): Member[] {
  return members.toSorted((left, right) => (left.id < right.id ? -1 : 1));
}

/** Converts a member to its JSON document. */
export function memberJson({
  id,
  name,
  isLearner,
  peerUrls,
  clientUrls,
}: Member): z.infer<typeof memberSchema> {
  return { id: id.toString(16), name, isLearner, peerUrls: [...peerUrls], clientUrls: [...clientUrls] };
}
