import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseLocation } from "../../../../src/archive/store/index.ts";
import { type Environment, s3SettingsOf } from "../../../../src/archive/store/s3-settings.ts";

describe("parseLocation", () => {
  it("takes paths and the keys in S3 URLs literally", () => {
    assert.deepEqual(["s3://b", "s3://b/", "s3://b/a%20 ?/c/", "a:b/c", "file:///a%20b"].map(parseLocation), [
      { bucket: "b", path: "" },
      { bucket: "b", path: "" },
      { bucket: "b", path: "a%20 ?/c" },
      { bucket: undefined, path: "a:b/c" },
      { bucket: undefined, path: "/a b" },
    ]);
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
  let home: string;
  beforeEach(() => {
    home = mkdtempSync(join(tmpdir(), "metastore-aws-"));
    mkdirSync(join(home, ".aws"));
  });
  afterEach(() => rmSync(home, { recursive: true }));
  const settingsOf = (env: Environment, bucket = "b") => s3SettingsOf(bucket, { HOME: home, ...env });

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

  it("reads a profile, and notices when its credentials are renewed", async () => {
    const write = (token: string) =>
      writeFileSync(
        join(home, ".aws/credentials"),
        `[p]\r\naws_access_key_id = id\r\naws_secret_access_key=s=\r\naws_session_token = ${token}\r\n[default]\naws_access_key_id = other\n`,
      );
    write("first");
    writeFileSync(join(home, ".aws/config"), "[profile p]\nregion = r3\n");
    const settings = await settingsOf({ AWS_PROFILE: "p" });
    write("second");
    assert.equal(settings.region, "r3");
    assert.deepEqual(await settings.credentials(), {
      accessKeyId: "id",
      secretAccessKey: "s=",
      sessionToken: "second",
    });
  });

  it("rejects settings that are missing, invalid or unsupported", async () => {
    writeFileSync(join(home, ".aws/config"), "[profile role]\nrole_arn = x\n");
    for (const [env, message] of [
      [{}, /no credentials were found/],
      [{ AWS_ACCESS_KEY_ID: "id" }, /AWS_SECRET_ACCESS_KEY is not set/],
      [{ AWS_WEB_IDENTITY_TOKEN_FILE: "x" }, /AWS_WEB_IDENTITY_TOKEN_FILE is not supported/],
      [{ AWS_PROFILE: "role" }, /role_arn is not supported/],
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
