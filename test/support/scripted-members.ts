/** A stand-in for a node's membership operations, for tests of the APIs and commands that request them. */

import type { Member } from "../../src/codec/index.ts";
import { RequestError } from "../../src/lib/errors.ts";
import type { MemberNode } from "../../src/server/node/index.ts";
import { stub } from "./test-node.ts";

function memberWith(id: bigint): Member {
  return {
    id,
    name: `m${id}`,
    peerUrls: [`http://127.0.0.${id % 200n}:2380`],
    clientUrls: ["http://127.0.0.1:2379"],
    isLearner: false,
  };
}

/** Makes a node report the members in `list`, and apply requested changes to that list without any safety check. */
export class ScriptedMembers {
  /** Deliberately unsorted, because the node guarantees no order. */
  list = [9n, 0xfedc_ba98_7654_3210n, 2n].map(memberWith);
  /** The membership changes and leadership transfers that were requested. */
  readonly changes: (readonly [string, ...unknown[]])[] = [];
  /** If set, every membership change and leadership transfer rejects with this error. */
  error: Error | undefined;

  constructor(node: MemberNode) {
    stub(node.state.membership, { list: () => [...this.list] });
    stub(node.members, {
      add: async (peerUrls, isLearner) => {
        this.#record("add", peerUrls, isLearner);
        const member = { id: 0x4dn, name: "", peerUrls: [...peerUrls], clientUrls: [], isLearner };
        this.list = [...this.list, member];
        return { member, members: [...this.list] };
      },
      remove: async (id) => {
        this.#record("remove", id);
        return this.#replace(id, () => []);
      },
      update: async (id, peerUrls) => {
        this.#record("update", id, peerUrls);
        return this.#replace(id, (member) => [{ ...member, peerUrls: [...peerUrls] }]);
      },
      promote: async (id) => {
        this.#record("promote", id);
        return this.#replace(id, (member) => [{ ...member, isLearner: false }]);
      },
    });
    stub(node.leaderTransfer, {
      transferTo: async (target) => {
        this.#record("moveLeader", target);
        stub(node, { leaderId: target });
      },
    });
  }

  #record(...change: [string, ...unknown[]]): void {
    this.changes.push(change);
    if (this.error !== undefined) throw this.error;
  }

  #replace(id: bigint, replacementsOf: (member: Member) => Member[]): Member[] {
    if (!this.list.some((member) => member.id === id)) throw new RequestError("memberNotFound");
    this.list = this.list.flatMap((member) => (member.id === id ? replacementsOf(member) : [member]));
    return [...this.list];
  }
}
