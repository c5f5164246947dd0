/** Hides the developer's contexts and AWS settings from the tests, which could otherwise connect to a real cluster or to AWS. */

import { randomUUID } from "node:crypto";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** Points the CLI to config files that do not exist. Add it to an environment that is built by filtering. */
export const noUserConfig = {
  METASTORE_CONFIG: join(tmpdir(), `metastore-no-config-${randomUUID()}.yaml`),
  XDG_STATE_HOME: join(tmpdir(), `metastore-test-state-${process.getuid?.() ?? 0}`),
  AWS_CONFIG_FILE: join(tmpdir(), `metastore-no-aws-config-${randomUUID()}`),
  AWS_SHARED_CREDENTIALS_FILE: join(tmpdir(), `metastore-no-aws-credentials-${randomUUID()}`),
  // Without credentials, the AWS SDK would send a request to 169.254.169.254.
  AWS_EC2_METADATA_DISABLED: "true",
};

// Child processes inherit these settings.
for (const name of Object.keys(process.env)) if (name.startsWith("AWS_")) delete process.env[name];
Object.assign(process.env, noUserConfig);
delete process.env["METASTORE_CONTEXT"];
