/** Tests the bundled AWS libraries in the built program. test/unit/cli/archive/store tests each source of credentials. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { startCluster } from "../../../src/testing/index.ts";
import { FakeAws, ROLE_ARN } from "../../support/archive/fake-aws.ts";
import { until } from "../../support/harness/polling.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, startCli, temporaryFolder } from "../support/cli-process.ts";

describe("metastore archive run with an IAM role", function () {
  this.timeout(120_000);
  before(buildCli);
  after(cleanUp);

  for (const source of ["a web identity", "an instance role"]) {
    it(`renews the expired credentials of ${source} without a failed upload, and logs only JSON`, async () => {
      const [aws, folder, cluster] = [new FakeAws(), temporaryFolder(), await startCluster()];
      try {
        const url = await aws.listen();
        writeFileSync(join(folder, "token"), aws.webToken);
        const env =
          source === "a web identity"
            ? { AWS_ROLE_ARN: ROLE_ARN, AWS_WEB_IDENTITY_TOKEN_FILE: join(folder, "token") }
            : { AWS_EC2_METADATA_DISABLED: "false", AWS_EC2_METADATA_SERVICE_ENDPOINT: url };
        const flags = [
          "--interval",
          "1s",
          "--spool",
          join(folder, "spool"),
          "--endpoints",
          cluster.endpoints.join(),
        ];
        const archiver = await startCli(
          ["archive", "run", "s3://bucket/prod", "--plaintext", "--json", ...flags],
          {
            ...env,
            AWS_ENDPOINT_URL: url,
          },
        );
        const describeArchiver = () => archiver.describe();
        await until(() => aws.uploaders.includes("key-1"), describeArchiver);
        aws.expireAll();
        await until(() => aws.uploaders.some((id) => id !== "key-1"), describeArchiver);
        assert.equal(await archiver.kill("SIGTERM"), 0, archiver.describe());
        for (const line of archiver.stderr.trim().split("\n")) {
          assert.match(line, /^\{.*\}$/);
          assert.doesNotMatch(line, /s3:.*(ExpiredToken|credentials)/);
        }
      } finally {
        aws.close();
        await cluster.close();
      }
    });
  }
});
