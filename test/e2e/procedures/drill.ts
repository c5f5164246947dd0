/** The step that runs a restored copy beside the cluster, with the cluster's own settings for the archiver. */

import { assertMatches, fixed } from "./model.ts";
import type { Scenario, Turn } from "./scenario.ts";
import { ARCHIVE_IN_USE, readKeys } from "./services.ts";
import { NAMESPACE } from "./site.ts";

/** Checks that the copy's archiver is rejected, and that a restore afterwards returns the original's data. */
export async function drill(scenario: Scenario, turn: Turn): Promise<void> {
  const { site, archive, model, applications } = scenario;
  const { spare } = site;
  const startRestored = async (): Promise<void> => {
    await site.expect(0, "archive", "restore", "archive", "--identity=key.txt", ...spare.memberArgs);
    spare.start({ "initial-cluster": `${spare.name}=${spare.peerUrl}`, rejoin: "false" });
    await spare.ready();
  };
  const assertRejected = async (): Promise<void> => {
    const spool = scenario.newName("kept/drill-spool");
    await site.expect(ARCHIVE_IN_USE, ...archive.command, `--spool=${spool}`, ...site.connection([spare]));
  };
  // The archive records a point only while nothing is written.
  const catchUp = async (): Promise<void> => {
    await applications.stopWriter();
    await archive.resume(model);
  };
  await catchUp();
  await startRestored();
  await site.eventually("the copy is written", () =>
    spare.client.put(`${NAMESPACE}data/drill`, "from the copy"),
  );
  if (turn.prng.below(2) === 0) turn.say("the original is idle");
  else applications.startWriter();
  await assertRejected();
  // A service manager starts the copy's archiver again and again, so also while the original's is down.
  await archive.interrupt(turn.prng);
  await assertRejected();
  await scenario.put(scenario.newName("data/after-drill"), "from the original");
  await spare.loseDisk();
  await catchUp();
  await startRestored();
  assertMatches("the restore after the drill", fixed(archive.latest), await readKeys(site, spare.client));
  await spare.loseDisk();
}
