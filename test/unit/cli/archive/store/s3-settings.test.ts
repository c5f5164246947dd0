import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { parseLocation } from "../../../../../src/cli/archive/store/index.ts";
import { s3SettingsOf } from "../../../../../src/cli/archive/store/s3-settings.ts";
import type { Environment } from "../../../../../src/lib/settings.ts";
import { temporaryVariables } from "../../../../support/harness/environment.ts";

describe("parseLocation", () => {
  it("takes paths and the keys in S3 URLs literally", () => {
    assert.deepEqual(
      ["s3://b", "s3://b/", "s3://b/a%20 ?/c/", "a:b/c", pathToFileURL("/a b").href].map(parseLocation),
      [
        { bucket: "b", path: "" },
        { bucket: "b", path: "" },
        { bucket: "b", path: "a%20 ?/c" },
        { bucket: undefined, path: "a:b/c" },
        { bucket: undefined, path: resolve("/a b") },
      ],
    );
  });

  it("rejects a mistyped or unsupported URL without showing a password in it", () => {
    for (const text of [
      "",
      "s3:/b/a",
      "s3://",
      "s3://id:secret@b/a",
      "https://id:secret@host/b",
      "gs://b",
      "s3://b/a/../c",
      "s3://b//a",
    ])
      assert.throws(
        () => parseLocation(text),
        (error: Error) => error.name === "UsageError" && !error.message.includes("secret"),
        text,
      );
  });
});

describe("s3SettingsOf", () => {
  const keys = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" };
  const setVariables = temporaryVariables();
  let home: string;
  beforeEach(() => {
    home = mkdtempSync(join(tmpdir(), "metastore-aws-"));
    setVariables({ AWS_CONFIG_FILE: join(home, "config"), AWS_EC2_METADATA_DISABLED: "true" });
  });
  afterEach(() => rmSync(home, { recursive: true }));
  const settingsOf = (env: Environment, bucket = "b") => s3SettingsOf(bucket, env);

  it("prefers the more specific variable for the region and the endpoint", async () => {
    const urlOf = async (env: Environment, bucket?: string) =>
      (await settingsOf({ ...keys, ...env }, bucket)).bucketUrl;
    assert.equal(
      await urlOf({ AWS_REGION: "r1", AWS_DEFAULT_REGION: "r2" }),
      "https://b.s3.r1.amazonaws.com",
    );
    assert.equal(await urlOf({ AWS_DEFAULT_REGION: "r2" }, "a.b"), "https://s3.r2.amazonaws.com/a.b");
    assert.equal(
      await urlOf({ AWS_ENDPOINT_URL_S3: "http://x:1/", AWS_ENDPOINT_URL: "http://y" }),
      "http://x:1/b",
    );
  });

  it("computes the endpoints of other partitions, of FIPS and of dual-stack", async () => {
    const [fips, dualStack] = [{ AWS_USE_FIPS_ENDPOINT: "true" }, { AWS_USE_DUALSTACK_ENDPOINT: "true" }];
    writeFileSync(join(home, "config"), "[profile p]\nuse_fips_endpoint = true\n");
    for (const [env, host] of [
      [{ AWS_REGION: "eusc-de-east-1" }, "s3.eusc-de-east-1.amazonaws.eu"],
      [{ AWS_REGION: "us-iso-east-1" }, "s3.us-iso-east-1.c2s.ic.gov"],
      [{ AWS_REGION: "cn-north-1", ...dualStack }, "s3.dualstack.cn-north-1.amazonaws.com.cn"],
      [{ AWS_REGION: "fips-us-gov-west-1" }, "s3-fips.us-gov-west-1.amazonaws.com"],
      [{ ...fips, ...dualStack }, "s3-fips.dualstack.us-east-1.amazonaws.com"],
      [{ AWS_PROFILE: "p" }, "s3-fips.us-east-1.amazonaws.com"],
      [{ AWS_PROFILE: "p", AWS_USE_FIPS_ENDPOINT: "false" }, "s3.us-east-1.amazonaws.com"],
      [
        { AWS_ENDPOINT_URL: "http://x", AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: "true" },
        "s3.us-east-1.amazonaws.com",
      ],
    ] as const)
      assert.equal((await settingsOf({ ...keys, ...env })).bucketUrl, `https://b.${host}`);
  });

  it("takes the region, the endpoint and the addressing style from a profile", async () => {
    writeFileSync(
      join(home, "config"),
      `[profile p]\nregion = r3\ns3 =\n  addressing_style = path
[profile q]\nservices = own\ns3 =\n  addressing_style = virtual
[services own]\ns3 =\n  endpoint_url = https://storage.test:9000\n`,
    );
    const urlOf = async (env: Environment) => (await settingsOf({ ...keys, ...env })).bucketUrl;
    assert.equal(await urlOf({ AWS_PROFILE: "p" }), "https://s3.r3.amazonaws.com/b");
    assert.equal(await urlOf({ AWS_PROFILE: "q" }), "https://b.storage.test:9000");
    assert.equal(
      await urlOf({ AWS_PROFILE: "q", AWS_S3_ADDRESSING_STYLE: "path" }),
      "https://storage.test:9000/b",
    );
  });

  it("rejects settings that are missing or invalid", async () => {
    for (const [env, message] of [
      [{}, /no credentials were found/],
      [{ AWS_ACCESS_KEY_ID: "id" }, /AWS_SECRET_ACCESS_KEY is not set/],
      [{ ...keys, AWS_S3_ADDRESSING_STYLE: "host" }, /addressing style "host" is invalid/],
      [
        { ...keys, AWS_S3_ADDRESSING_STYLE: "virtual", AWS_ENDPOINT_URL: "http://127.0.0.1" },
        /not a valid address/,
      ],
      [{ ...keys, HTTPS_PROXY: "socks5://user:password@host" }, /^HTTPS_PROXY is not an http or https URL$/],
      [
        { ...keys, AWS_ENDPOINT_URL: "http://x", AWS_USE_FIPS_ENDPOINT: "true" },
        /cannot be combined with FIPS/,
      ],
      [{ ...keys, AWS_REGION: "cn-north-1", AWS_USE_FIPS_ENDPOINT: "true" }, /no FIPS endpoint/],
      [{ ...keys, AWS_MAX_ATTEMPTS: "0" }, /number of attempts "0" is invalid/],
      [{ ...keys, AWS_PROFILE: "typo" }, /there is no profile typo/],
      [{ ...keys, AWS_SESSION_TOKEN: "a\nb" }, /AWS_SESSION_TOKEN contains a character/],
      [{ ...keys, AWS_ENDPOINT_URL: "host:9000" }, /endpoint is not an http or https URL/],
      [{ ...keys, AWS_ENDPOINT_URL: "http://a:b@host" }, /has a user, a password/],
      [{ ...keys, AWS_REGION: "evil.example/" }, /region .* is invalid/],
      [{ ...keys, AWS_CA_BUNDLE: join(home, "none.pem") }, /none.pem is missing/],
    ] as const)
      await assert.rejects(settingsOf(env), { name: "UsageError", message });
  });
});
