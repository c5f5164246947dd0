import type { Fs } from "../lib/fs.ts";
import { pastForgotten } from "./node/index.ts";
import type { MemberPaths } from "./storage/index.ts";

/**
 * A member that is alone has been told that it lost its disk (peer/admission.ts), and ends. A service starts it again and
 * again, also while the others are away: it would serve an empty cluster until they come. So the directory is marked, and a later
 * start serves it only where somebody says so.
 */
export async function markForgottenPast(fs: Fs, { member, forgottenMark }: MemberPaths): Promise<void> {
  await (await fs.open(forgottenMark, { access: "create" })).close();
  await fs.syncDirectory(member);
}

/**
 * Throws UsageError where the directory is marked. `self`: as its flags name it. With `isForced` (--force-new-cluster) the mark is
 * removed instead.
 */
export async function refuseForgottenPast(
  fs: Fs,
  { member, forgottenMark }: MemberPaths,
  self: Parameters<typeof pastForgotten>[0],
  isForced: boolean,
): Promise<void> {
  if ((await fs.stat(forgottenMark)) === undefined) return;
  if (!isForced) throw pastForgotten(self);
  await fs.removeTree(forgottenMark);
  await fs.syncDirectory(member);
}
