/** Names the cluster that a command acts on, for prompts and for the headers of the terminal UIs. */

import { Chalk } from "chalk";
import { escapeControls } from "../output/escape.ts";
import { wantsColor } from "../output/output.ts";

/** What the user calls a cluster. */
export interface ClusterLabel {
  /** The name of the context, or the endpoints if no context supplies them. */
  readonly name: string;
  readonly color: "red" | "green" | "yellow" | "blue" | "magenta" | "cyan" | undefined;
}

let current: ClusterLabel | undefined;

/** Records the cluster that the running command changes. */
export function setCurrentCluster(label: ClusterLabel): void {
  current = label;
}

/** Returns the cluster of the running command, or undefined before the command has connected. */
export function currentCluster(): ClusterLabel | undefined {
  return current;
}

/** Starts a question with the cluster's name in its colour, as in "[prod] Continue?". */
export function withClusterName(question: string): string {
  if (current === undefined) return escapeControls(question);
  const isColored = !process.argv.includes("--no-color") && wantsColor(true, process.env);
  const { bold } = new Chalk({ level: isColored ? 1 : 0 });
  const paint = current.color === undefined ? bold : bold[current.color];
  // A whole list of endpoints would push the question off the line.
  return `${paint(`[${escapeControls(current.name.replace(/,.*/s, ", ..."))}]`)} ${escapeControls(question)}`;
}
