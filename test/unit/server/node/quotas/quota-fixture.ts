/** A member on a simulated disk and clock, with helpers for quotas per prefix. */

import type { QuotaRule, QuotaStatus, TxnRequest } from "../../../../../src/codec/index.ts";
import { RequestError } from "../../../../../src/lib/errors.ts";
import type { Command, CommandOf } from "../../../../../src/server/state/index.ts";
import { SimFs } from "../../../../simulation/environment/disk.ts";
import { SimDiskDatabase } from "../../../../simulation/environment/disk-database.ts";
import type { NodeChanges } from "../../../../simulation/members/state-member.ts";
import { bytes, deleteOf, putOf, txnOf } from "../../mvcc/store-fixture.ts";
import { NodeFixture } from "../node-fixture.ts";

export const engines = ["memory", "disk"] as const;

export const put = (...args: Parameters<typeof putOf>): Command => ({ kind: "put", request: putOf(...args) });
export const txn = (request: Partial<TxnRequest>): Command => ({ kind: "txn", request: txnOf(request) });
export const del = (...args: Parameters<typeof deleteOf>): Command => ({
  kind: "deleteRange",
  request: deleteOf(...args),
});
export const compact = (revision: number): Command => ({
  kind: "compaction",
  request: { revision, physical: false },
});
export const set = (prefix: string, limits: Partial<QuotaRule>): CommandOf<"quotaSet"> => ({
  kind: "quotaSet",
  request: { maxKeys: 0, maxLiveBytes: 0, maxHistoryBytes: 0, ...limits, prefix: bytes(prefix) },
});
export const remove = (prefix: string): Command => ({
  kind: "quotaRemove",
  request: { prefix: bytes(prefix) },
});

export class QuotaFixture extends NodeFixture {
  static async open(
    engine: (typeof engines)[number],
    seed = 1,
    changed?: NodeChanges,
  ): Promise<QuotaFixture> {
    const fixture = new QuotaFixture(
      new SimFs({ seed }),
      engine === "disk" ? new SimDiskDatabase({ seed }) : undefined,
    );
    await fixture.start(changed);
    return fixture;
  }

  /** Proposes a command. Resolves with "ok" or with the name of the error. */
  outcomeOf(command: Command): Promise<string> {
    return this.node.proposer.propose(command as never).then(
      () => "ok",
      (error: Error) => (error instanceof RequestError ? error.code : Promise.reject(error)),
    );
  }

  /** Proposes all commands without waiting for any of them. */
  concurrently(commands: readonly Command[]): Promise<string[]> {
    return this.settle(Promise.all(commands.map((command) => this.outcomeOf(command))));
  }

  async inOrder(...commands: Command[]): Promise<string[]> {
    const outcomes: string[] = [];
    for (const command of commands) outcomes.push(await this.settle(this.outcomeOf(command)));
    return outcomes;
  }

  /** Returns all quotas, once their usage is counted. */
  async statuses(): Promise<QuotaStatus[]> {
    for (;;) {
      const statuses = await this.settle(this.node.prefixQuotas.list());
      if (statuses.every(({ isCounting }) => !isCounting)) return statuses;
      await this.pass(50);
    }
  }
}
