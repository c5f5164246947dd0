/** Checks or pauses Kubernetes' controller manager for a command, with the flags and the questions that this needs. */

import { Flags } from "@oclif/core";
import { ClientStore, type MetaStoreClient } from "../../client/index.ts";
import { UndoError } from "../../history/index.ts";
import type { Word } from "../../lib/text/command-text.ts";
import type { ControllerManagerNeed } from "../../plan/index.ts";
import { type Clearance, ControllerPause, checkControllerManager } from "../../undo/index.ts";
import type { Output } from "../framework/output/output.ts";
import { batchFlags } from "../framework/running-batch.ts";
import { canPrompt, confirm } from "../framework/terminal/confirm.ts";

export const controllerFlags = {
  "pause-controllers": Flags.boolean({
    description:
      "Pause kube-controller-manager through its Lease, if it could delete restored Kubernetes objects again. On a terminal, the command asks instead. --yes does not imply this.",
  }),
  "controllers-stopped": Flags.boolean({
    description:
      "Confirm that you have stopped kube-controller-manager as the command has asked. This counts only if its Lease cannot be read.",
  }),
};

export type ControllerFlags = Readonly<Partial<Record<keyof typeof controllerFlags | "yes", boolean>>>;

/** The line of a dry run whose plan depends on the manager. */
export const MANAGER_NOTICE =
  "This plan is written only once kube-controller-manager cannot delete the objects again. --pause-controllers ensures that.";

export class ControllerManager {
  /** Set once `clear` has resolved. */
  clearance: Clearance | undefined;
  readonly #store: ClientStore;
  readonly #out: Output;
  readonly #again: string;
  readonly #closed = new AbortController();
  #pause: ControllerPause | undefined;
  #released: Promise<void> | undefined;

  /** @param again - The words that follow "run" in the advice to repeat the command. */
  constructor(client: MetaStoreClient, out: Output, again: string) {
    this.#store = new ClientStore(client, client.leases);
    this.#out = out;
    this.#again = again;
  }

  /** The flags of the command that resumes the plan. */
  get resumeFlags(): Word[] {
    return this.#pause === undefined ? [] : [["--pause-controllers"]];
  }

  /** @throws UndoError if the manager could delete objects again, or like {@link confirm}. */
  async clear(need: ControllerManagerNeed, flags: ControllerFlags): Promise<void> {
    this.clearance = await checkControllerManager(this.#store, need, {
      prefersPause: flags["pause-controllers"],
      stop: this.#closed.signal,
      onWait: (delayMs) =>
        this.#say(`Waiting ${seconds(delayMs)} to verify that kube-controller-manager is stopped.`),
    }).catch((error) => this.#resolve(error, need, flags));
  }

  /** Ends a pause. A failure is only reported, because the pause also expires. */
  async close(): Promise<void> {
    this.#closed.abort();
    this.#released ??= this.#pause?.release().then(
      (wasHeld) => (wasHeld ? this.#say("Ended the pause of kube-controller-manager.") : undefined),
      (error: Error) =>
        this.#out.notice(
          `Could not end the pause of kube-controller-manager, which ends when its Lease expires: ${error.message}`,
        ),
    );
    await this.#released;
  }

  async #resolve(error: unknown, need: ControllerManagerNeed, flags: ControllerFlags): Promise<Clearance> {
    if (!(error instanceof UndoError) || error.problem.kind !== "controllerManager") throw error;
    const { state } = error.problem;
    const ask = async (flag: keyof ControllerFlags, action: string, detail: string): Promise<void> => {
      if (flags[flag]) return;
      if (flags.yes || !canPrompt() || batchFlags() !== undefined) throw error;
      await confirm({ action, details: [`${error.message}.`, detail], yes: false });
    };
    if (state === "unreadable") {
      await ask(
        "controllers-stopped",
        "assume that you have stopped the manager",
        "Stop it on every control plane node now, and start it again after this command.",
      );
      return "confirmed";
    }
    if (state !== "running") throw error;
    await ask(
      "pause-controllers",
      "pause kube-controller-manager until the plan is written",
      "A pause makes its leader exit and restart. Pods keep running, but none is replaced or scaled in that time.",
    );
    this.#closed.signal.throwIfAborted();
    this.#pause = new ControllerPause(this.#store, need.prefix);
    await this.#pause.begin((delayMs, expiryMs) => {
      this.#say(`Pausing kube-controller-manager, and waiting ${seconds(delayMs)} for its leader to exit.`);
      this.#say(
        `If this command is killed, the pause ends after about ${seconds(expiryMs)}. Then run ${this.#again}.`,
      );
    });
    return this.#pause;
  }

  #say(line: string): void {
    if (!this.#out.isJson) this.#out.notice(line);
  }
}

function seconds(delayMs: number): string {
  return `${Math.round(delayMs / 1_000)} s`;
}
