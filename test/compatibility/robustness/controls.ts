/**
 * Positive controls for etcd's robustness suite. Each one builds MetaStore with an injected bug that a
 * validator must detect.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build, copySources, repositoryRoot } from "../../support/harness/index.ts";
import { type Run, steadyCluster } from "./plan.ts";
import type { Validator } from "./verdict.ts";

/** A bug that is injected into a copy of the source to prove that a validator works. */
export interface Control {
  readonly name: string;
  readonly validator: Validator;
  readonly run: Run;
  readonly file: string;
  /** The text to replace. It must occur exactly once in the file. */
  readonly from: string;
  readonly to: string;
}

const run = {
  ...steadyCluster,
  engine: "memory",
  traffic: "etcd-lease",
  fault: "move-leader",
  seed: 1,
} as const;

export const controls: readonly Control[] = [
  {
    name: "a Range without the read barrier",
    validator: "linearizable",
    run: { ...run, fault: "isolate-leader" },
    file: "src/server/api/operations.ts",
    from: "return request.serializable\n      ? this.#readSerializable(authorizedRead)",
    to: "return true /* no read barrier */ ? this.#readSerializable(authorizedRead)",
  },
  {
    name: "a watch that drops one revision",
    validator: "watch",
    run,
    file: "src/server/watch/stream.ts",
    from: "this.#sink.send(delivery)",
    to: "this.#sink.send({ ...delivery, events: delivery.events.filter(({ event }) => event.kv.modRevision !== 40) })",
  },
  {
    name: "a historical read that is off by one",
    validator: "serializable",
    run,
    file: "src/server/mvcc/range/range-read.ts",
    from: "? currentRevision : request.revision;",
    to: "? currentRevision : Math.min(currentRevision, request.revision + 1);",
  },
];

/** Returns the source of the control's file with the bug in it. Throws if the patch no longer applies. */
export function patchedSource({ name, file, from, to }: Control): string {
  const parts = readFileSync(join(repositoryRoot, file), "utf8").split(from);
  if (parts.length !== 2) {
    throw new Error(`control "${name}": expected one match in ${file}, found ${parts.length - 1}: ${from}`);
  }
  return parts.join(to);
}

/** Builds MetaStore with the bug in the directory `root`, and returns the path of its program. */
export function buildControl(control: Control, root: string): string {
  copySources(root);
  writeFileSync(join(root, control.file), patchedSource(control));
  build(root);
  return join(root, "bin", "run.js");
}
