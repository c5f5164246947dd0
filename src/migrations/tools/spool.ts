/**
 * Before the archiver's spool had a number, the position of a chain named a fingerprint, then a history, and then a timeline. Only
 * the last form had the timeline's secret.
 */

import { createHash } from "node:crypto";
import { join } from "node:path";
import { readWhole, renameDurably, writeAtomically } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import { digestOf, earlierTimeline } from "../fingerprint.ts";

const UNNUMBERED_DIRECTORY = /^[\da-f]{12}\.[\da-f]{12}\.v1-/;

interface State {
  readonly position: { readonly fingerprint?: string; readonly historyId?: string };
}

/** Converts the chains in a locked spool to format 1. The renaming comes last, and the step before it can be repeated. */
export async function upgradeSpool(fs: Fs, spoolPath: string): Promise<void> {
  for (const name of await fs.readDirectory(spoolPath)) {
    if (!UNNUMBERED_DIRECTORY.test(name)) continue;
    await upgradeState(fs, join(spoolPath, name, "state"));
    await renameDurably(fs, join(spoolPath, name), join(spoolPath, `s1.${name}`));
  }
}

/** A missing or corrupt state stays as it is. The archiver still uploads the segments of its chain. */
async function upgradeState(fs: Fs, path: string): Promise<void> {
  if ((await fs.stat(path)) === undefined) return;
  const [hash, json = ""] = (await readWhole(fs, path)).toString().split("\n");
  if (hash !== shortHash(json)) return;
  const state: State = JSON.parse(json);
  const { fingerprint, historyId, ...position } = state.position;
  const timelineId = fingerprint === undefined ? historyId : earlierTimeline(digestOf(fingerprint), 0).id;
  if (timelineId === undefined) return;
  const upgraded = JSON.stringify({ ...state, position: { timelineId, ...position }, timelineSecret: "" });
  await writeAtomically(fs, path, Buffer.from(`${shortHash(upgraded)}\n${upgraded}\n`));
}

const shortHash = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 12);
