/** Hides the developer's contexts from the tests, which could otherwise connect to a real cluster. */

import { randomUUID } from "node:crypto";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** Points the CLI to a config file that does not exist. Add it to an environment that is built by filtering. */
export const noUserConfig = {
  METASTORE_CONFIG: join(tmpdir(), `metastore-no-config-${randomUUID()}.yaml`),
  XDG_STATE_HOME: join(tmpdir(), `metastore-test-state-${process.getuid?.() ?? 0}`),
};

// Child processes inherit these settings.
Object.assign(process.env, noUserConfig);
delete process.env["METASTORE_CONTEXT"];
