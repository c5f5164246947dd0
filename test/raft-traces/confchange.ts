import { AssertionError } from "../../src/lib/assert.ts";
import { Changer } from "../../src/server/raft/confchange/changer.ts";
import { compareIds, emptyTrackerConfig, type Membership } from "../../src/server/raft/tracker/tracker.ts";
import { readFlag } from "./add-nodes.ts";
import { readChanges } from "./conf-change-input.ts";
import type { Directive } from "./directives.ts";
import { printConfig, printProgress } from "./printing.ts";

/** For each reason to reject a change, the text that the traces of etcd-io/raft expect. */
const expectedErrors = new Map([
  [
    "a joint configuration must be left before the next membership change",
    "can't apply simple config change in joint config",
  ],
  [
    "changing several voters at once requires a joint configuration",
    "more than one voter changed without entering joint config",
  ],
  ["cannot enter a joint configuration twice", "config is already joint"],
  ["a cluster without voters cannot enter a joint configuration", "can't make a zero-voter config joint"],
  ["there is no joint configuration to leave", "can't leave a non-joint config"],
  ["the membership change would leave no voter", "removed all voters"],
]);

/**
 * Runs the trace files that test `Changer` in isolation (`simple`, `enter-joint` and `leave-joint`). Each
 * file gets its own instance.
 */
export class ConfChangeRunner {
  #membership: Membership = { config: emptyTrackerConfig, progress: new Map() };
  #lastIndex = 0;

  run(directive: Directive): string {
    try {
      this.#membership = this.#change(directive);
    } catch (error) {
      if (!(error instanceof AssertionError)) throw error;
      return expectedErrors.get(error.message) ?? error.message;
    } finally {
      this.#lastIndex++;
    }
    const { config, progress } = this.#membership;
    const peers = [...progress.values()].sort((left, right) => compareIds(left.id, right.id));
    const lines = peers.map((peer) => `${peer.id}: ${printProgress(peer)}\n`);
    return `${printConfig(config)}\n${lines.join("")}`;
  }

  #change({ command, args, input }: Directive): Membership {
    const changer = new Changer(this.#membership, this.#lastIndex, {
      inflightMessagesMax: 10,
      inflightBytesMax: Number.POSITIVE_INFINITY,
    });
    switch (command) {
      case "simple":
        return changer.simple(readChanges(input));
      case "enter-joint": {
        const autoLeave = args.find(({ key }) => key === "autoleave");
        return changer.enterJoint(autoLeave !== undefined && readFlag(autoLeave), readChanges(input));
      }
      case "leave-joint":
        if (input !== "") throw new AssertionError("this command takes no input");
        return changer.leaveJoint();
      default:
        throw new Error(`unknown command ${command}`);
    }
  }
}
