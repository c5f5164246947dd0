/** Tests the sources of S3's credentials, and the proxy, against local servers. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { mock } from "node:test";
import { type ObjectStore, openStore } from "../../../../../src/cli/archive/store/index.ts";
import {
  CERTIFICATE_PATH,
  CREDENTIALS_LIFETIME_MS,
  FakeAws,
  ROLE_ARN,
} from "../../../../support/archive/fake-aws.ts";
import { temporaryVariables } from "../../../../support/harness/environment.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";

describe("The credentials for S3", () => {
  const setVariables = temporaryVariables();
  let aws: FakeAws;
  let url: string;
  let folder: string;
  beforeEach(async () => {
    aws = new FakeAws();
    url = await aws.listen();
    folder = mkdtempSync(join(tmpdir(), "metastore-aws-"));
    setVariables({ AWS_ENDPOINT_URL: url, AWS_EC2_METADATA_DISABLED: "true" });
  });
  afterEach(() => {
    mock.restoreAll();
    aws.close();
    rmSync(folder, { recursive: true });
  });

  const open = () => openStore("s3://bucket", { access: "write", retryDelaysMs: [] });
  const upload = (store: ObjectStore) => store.put("a", Buffer.from("x"));
  function write(name: string, text: string): string {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  }
  const sources = {
    "a web identity": () => ({
      AWS_ROLE_ARN: ROLE_ARN,
      AWS_WEB_IDENTITY_TOKEN_FILE: write("token", aws.webToken),
    }),
    "a profile with a web identity": () => ({
      AWS_PROFILE: "p",
      AWS_CONFIG_FILE: write(
        "config",
        `[profile p]\nrole_arn = ${ROLE_ARN}\nweb_identity_token_file = ${write("token", aws.webToken)}\n`,
      ),
    }),
    "a container": () => ({ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/container` }),
    "an instance role": () => ({
      AWS_EC2_METADATA_DISABLED: "false",
      AWS_EC2_METADATA_SERVICE_ENDPOINT: url,
    }),
  };

  for (const [source, variables] of Object.entries(sources)) {
    it(`reuses the credentials of ${source}, and renews them once they have expired`, async () => {
      setVariables(variables());
      const store = await open();
      await upload(store);
      await upload(store);
      // Kubernetes replaces the token while the pod runs.
      aws.webToken = "second-token";
      write("token", aws.webToken);
      const laterMs = Date.now() + CREDENTIALS_LIFETIME_MS + 1;
      mock.method(Date, "now", () => laterMs);
      await upload(store);
      assert.deepEqual([aws.uploaders, aws.rejections], [["key-1", "key-1", "key-2"], 0]);
    });
  }

  it("reads a profile's file again if the server rejects credentials that another program has renewed", async () => {
    const renew = (): string => {
      const { AccessKeyId, SessionToken } = aws.issue();
      const keys = `aws_access_key_id = ${AccessKeyId}\r\naws_secret_access_key=s=\r\naws_session_token = ${SessionToken}`;
      return write("credentials", `[p]\r\n${keys}\r\n[default]\naws_access_key_id = other\n`);
    };
    setVariables({ AWS_PROFILE: "p", AWS_SHARED_CREDENTIALS_FILE: renew() });
    const store = await open();
    await upload(store);
    aws.expireAll();
    await assert.rejects(upload(store), { reason: "denied", message: /ExpiredToken/ });
    renew();
    await upload(store);
    assert.deepEqual(aws.uploaders, ["key-1", "key-2"]);
  });

  it("reports a token that STS rejects, without the text of the response", async () => {
    setVariables(sources["a web identity"]());
    aws.webToken = "another-token";
    await assert.rejects(open(), {
      reason: "denied",
      message:
        "cannot obtain credentials for s3://bucket: their issuer responded with HTTP 400 InvalidIdentityTokenException",
      hint: /trust policy/,
    });
  });

  it("opens the store while STS is unreachable, and reports its requests as worth repeating", async () => {
    setVariables({
      ...sources["a web identity"](),
      AWS_ENDPOINT_URL_STS: "http://127.0.0.1:1",
      AWS_MAX_ATTEMPTS: "1",
    });
    const store = await open();
    await assert.rejects(upload(store), { reason: "unavailable", message: /ECONNREFUSED/ });
    setVariables({ AWS_ENDPOINT_URL_STS: url });
    await upload(store);
  });

  for (const name of ["p", "default"])
    it(`reports the failing credential_process of the profile ${name} instead of using the container's role`, async () => {
      const config = write("config", `[profile ${name}]\ncredential_process = false the-secret\n`);
      setVariables({
        ...sources["a container"](),
        AWS_CONFIG_FILE: config,
        ...(name === "p" && { AWS_PROFILE: name }),
      });
      await assert.rejects(open(), {
        message: "cannot obtain credentials for s3://bucket: the profile's credential_process has failed",
      });
    });

  it("uses the container's role with a profile that has only a region", async () => {
    const config = write("config", "[profile p]\nregion = eu-west-1\n");
    setVariables({ ...sources["a container"](), AWS_CONFIG_FILE: config, AWS_PROFILE: "p" });
    await upload(await open());
    assert.deepEqual(aws.uploaders, ["key-1"]);
  });

  it("opens the store while the container's endpoint is unavailable, but not if it rejects the request", async function () {
    // The SDK makes four attempts, a second apart.
    this.timeout(60_000);
    setVariables(sources["a container"]());
    aws.containerStatus = 403;
    await assert.rejects(open(), {
      reason: "denied",
      message: /container's endpoint: it responded with HTTP 403$/,
    });
    aws.containerStatus = 503;
    const store = await open();
    aws.containerStatus = 200;
    await upload(store);
  });

  it("says how to provide credentials if there are none and the metadata service does not respond", async () => {
    const silent = createServer(() => undefined);
    url = `http://127.0.0.1:${await listenOnLoopback(silent)}`;
    setVariables(sources["an instance role"]());
    await assert
      .rejects(open(), {
        name: "UsageError",
        message: /no credentials were found/,
        hint: /AWS_PROFILE.*role/,
      })
      .finally(() => silent.close().closeAllConnections());
  });

  describe("with HTTPS_PROXY", () => {
    let proxy: Server;
    let proxyAddress: string;
    let tunnels: Set<string>;
    let s3Url: string;
    beforeEach(async () => {
      tunnels = new Set();
      proxy = createServer().on("connect", (request, socket) => {
        if (request.headers["proxy-authorization"] !== `Basic ${btoa("user:password")}`)
          return void socket
            .on("error", () => undefined)
            .end("HTTP/1.1 407 Proxy Authentication Required\r\n\r\n");
        tunnels.add(`https://${request.url}`);
        socket.write("HTTP/1.1 200 OK\r\n\r\n");
        pipeline(socket, connect(Number(request.url!.split(":")[1]), "127.0.0.1"), socket, () => undefined);
      });
      proxyAddress = `127.0.0.1:${await listenOnLoopback(proxy)}`;
      s3Url = await aws.listen("https");
      setVariables({
        ...{ https_proxy: "", no_proxy: "", NO_PROXY: "" },
        HTTPS_PROXY: `user:password@${proxyAddress}`,
        HTTP_PROXY: `http://${proxyAddress}`,
        AWS_ENDPOINT_URL_S3: s3Url,
        AWS_CA_BUNDLE: CERTIFICATE_PATH,
      });
    });
    afterEach(() => void proxy.close());

    for (const source of ["a web identity", "a profile with a web identity"] as const) {
      it(`reaches S3 and STS through the proxy with ${source}`, async () => {
        const stsUrl = await aws.listen("https");
        setVariables({ ...sources[source](), AWS_ENDPOINT_URL_STS: stsUrl });
        await upload(await open());
        assert.deepEqual([...tunnels], [stsUrl, s3Url]);
      });
    }

    it("reaches the metadata service, and a host in NO_PROXY, directly", async () => {
      setVariables(sources["an instance role"]());
      const store = await open();
      setVariables({ NO_PROXY: "example.com,127.0.0.1" });
      await upload(store);
      assert.deepEqual([...tunnels], []);
    });

    it("names the proxy if it rejects the connection", async () => {
      setVariables({ ...sources["an instance role"](), HTTPS_PROXY: `http://user:wrong@${proxyAddress}` });
      await assert.rejects(upload(await open()), /failed: HTTPS_PROXY responded with HTTP 407$/);
    });
  });
});
