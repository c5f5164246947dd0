import { connect, type MetaStoreClient, type User } from "../../../../src/client/index.ts";
import type { Member as MemberMessage, StatusResponse } from "../../../../src/codec/index.ts";

const CHANGE_TIMEOUT_MS = 10_000;
const MOVE_TIMEOUT_MS = 5_000;

/** Sends status and membership requests to one member. Failed requests are not retried. */
export class Admin {
  readonly client: MetaStoreClient;

  constructor(endpoint: string, user?: User) {
    this.client = connect({
      endpoints: endpoint,
      maxRetryRounds: 1,
      connectTimeoutMs: 500,
      ...(user && { user }),
    });
  }

  status(timeoutMs = 500): Promise<StatusResponse> {
    return this.client.maintenance.status({ timeoutMs });
  }

  async members(timeoutMs = 5_000): Promise<readonly MemberMessage[]> {
    return (await this.client.cluster.memberList({ timeoutMs })).members;
  }

  async memberAdd(peerUrl: string, isLearner: boolean): Promise<void> {
    await this.client.cluster.memberAdd([peerUrl], { learner: isLearner, timeoutMs: CHANGE_TIMEOUT_MS });
  }

  async memberRemove(id: bigint): Promise<void> {
    await this.client.cluster.memberRemove(id, { timeoutMs: CHANGE_TIMEOUT_MS });
  }

  async memberPromote(id: bigint): Promise<void> {
    await this.client.cluster.memberPromote(id, { timeoutMs: CHANGE_TIMEOUT_MS });
  }

  /** Transfers leadership to `target`. Only the leader accepts this request. */
  async moveLeader(target: bigint): Promise<void> {
    await this.client.maintenance.moveLeader(target, { endpointIndex: 0, timeoutMs: MOVE_TIMEOUT_MS });
  }

  close(): void {
    this.client.destroy();
  }
}
