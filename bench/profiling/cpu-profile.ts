/**
 * Reads a V8 CPU profile into a call tree in which every frame has a source location and a stage (see
 * stages.ts).
 */

import { readFileSync } from "node:fs";
import { SourceLocator } from "./source-maps.ts";
import { stageOf } from "./stages.ts";

/** The .cpuprofile format: one node per distinct call stack, and the node id of each sample. */
interface V8Profile {
  readonly nodes: readonly V8Node[];
  readonly samples: readonly number[];
  /** Time since the previous sample, in microseconds. */
  readonly timeDeltas: readonly number[];
}

interface V8Node {
  readonly id: number;
  readonly callFrame: {
    readonly functionName: string;
    readonly url: string;
    readonly lineNumber: number;
    readonly columnNumber: number;
  };
  readonly children?: readonly number[];
}

/** A node of the call tree: one function, reached through one chain of callers. */
export interface Frame {
  readonly name: string;
  /** "file:line", or empty if the function has no source. */
  readonly place: string;
  readonly stage: string;
  /**
   * The stage that is charged for this frame. For a function of Node, this is the calling stage if there is
   * one. Otherwise it equals `stage`.
   */
  readonly caller: string;
  readonly children: Map<string, Frame>;
  selfUs: number;
  totalUs: number;
}

const NODE = "node: ";
const ROOT_STAGE = "node: native";

/**
 * Reads a .cpuprofile file and returns the root of the call tree. Sibling frames with the same name and
 * location are merged.
 */
export function readProfile(file: string): Frame {
  const profile = JSON.parse(readFileSync(file, "utf8")) as V8Profile;
  const selfUs = new Map<number, number>();
  for (const [index, id] of profile.samples.entries()) {
    // A sample is charged the interval that follows it, which V8 records with the next sample.
    selfUs.set(id, (selfUs.get(id) ?? 0) + (profile.timeDeltas[index + 1] ?? 0));
  }
  const byId = new Map(profile.nodes.map((node) => [node.id, node]));
  const places = new SourceLocator();
  const add = (node: V8Node, parent: Frame): void => {
    const { functionName, url, lineNumber, columnNumber } = node.callFrame;
    const { file: source, line } = places.find(url, lineNumber, columnNumber);
    const name = functionName === "" ? "(anonymous)" : functionName;
    const place = source === "" ? "" : `${source}:${line}`;
    const stage = stageOf(functionName, source) ?? parent.stage;
    const isCalledFromStage = stage.startsWith(NODE) && !parent.caller.startsWith(NODE);
    const frame = childOf(parent, { name, place, stage, caller: isCalledFromStage ? parent.caller : stage });
    frame.selfUs += selfUs.get(node.id) ?? 0;
    for (const id of node.children ?? []) {
      const child = byId.get(id);
      if (child !== undefined) add(child, frame);
    }
  };
  const root = newFrame({ name: "all", place: "", stage: ROOT_STAGE, caller: ROOT_STAGE });
  const [top] = profile.nodes;
  for (const id of top?.children ?? []) {
    const child = byId.get(id);
    if (child !== undefined) add(child, root);
  }
  sum(root);
  return root;
}

type FrameName = Pick<Frame, "name" | "place" | "stage" | "caller">;

const newFrame = (named: FrameName): Frame => ({ ...named, children: new Map(), selfUs: 0, totalUs: 0 });

function childOf(parent: Frame, named: FrameName): Frame {
  const key = `${named.name} ${named.place}`;
  const known = parent.children.get(key);
  if (known !== undefined) return known;
  const fresh = newFrame(named);
  parent.children.set(key, fresh);
  return fresh;
}

function sum(frame: Frame): number {
  frame.totalUs = frame.selfUs;
  for (const child of frame.children.values()) frame.totalUs += sum(child);
  return frame.totalUs;
}

/** Returns the self time in microseconds, grouped by `keyOf`, in descending order. */
export function selfTimes(root: Frame, keyOf: (frame: Frame) => string): [key: string, selfUs: number][] {
  const times = new Map<string, number>();
  const visit = (frame: Frame): void => {
    if (frame.selfUs > 0) times.set(keyOf(frame), (times.get(keyOf(frame)) ?? 0) + frame.selfUs);
    for (const child of frame.children.values()) visit(child);
  };
  visit(root);
  return [...times].sort(([, a], [, b]) => b - a);
}
