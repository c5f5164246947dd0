/**
 * A local server with the parts of AWS that issue and check temporary credentials: AssumeRoleWithWebIdentity of STS, version 2 of the
 * instance metadata service, the endpoint of a container, and a bucket that accepts only credentials that have not expired. It does not
 * check signatures.
 */

import { readFileSync } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { listenOnLoopback } from "../harness/ports.ts";
import { repositoryRoot } from "../harness/programs.ts";

export const CREDENTIALS_LIFETIME_MS = 3_600_000;
export const ROLE_ARN = "arn:aws:iam::123456789012:role/archiver";
/** The certificate with which the server accepts HTTPS, which is its own CA. */
export const CERTIFICATE_PATH = join(repositoryRoot, "test/support/fixtures/tls/localhost.cert.pem");
const ROLES_PATH = "/latest/meta-data/iam/security-credentials/";

type Response = readonly [status: number, body?: string];

const errorOf = (code: string): string => `<Error><Code>${code}</Code><Message>the-secret</Message></Error>`;
const toXml = (fields: object): string =>
  Object.entries(fields)
    .map(([name, value]) => `<${name}>${value}</${name}>`)
    .join("");

export class FakeAws {
  /** The only web identity token that STS accepts. */
  webToken = "first-token";
  /** The access key IDs of the accepted uploads. The server issues `key-1`, `key-2` and so on. */
  readonly uploaders: string[] = [];
  /** Number of requests that the bucket has rejected. */
  rejections = 0;
  /** The status with which `/container` responds. */
  containerStatus = 200;
  readonly #expiriesMs = new Map<string, number>();
  readonly #sizesBytes = new Map<string, number>();
  readonly #servers: Server[] = [];

  /** Starts to accept connections on a new port, and returns its URL. */
  async listen(protocol: "http" | "https" = "http"): Promise<string> {
    const listener = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      const body = await buffer(request).catch(() => undefined);
      if (body === undefined) return;
      const [status, text] = this.#respond(request, body);
      response.writeHead(status, { etag: '"1"' }).end(text);
    };
    const tls = {
      cert: readFileSync(CERTIFICATE_PATH),
      key: readFileSync(CERTIFICATE_PATH.replace(".cert.", ".key.")),
    };
    const server = protocol === "http" ? createServer(listener) : createTlsServer(tls, listener);
    this.#servers.push(server);
    return `${protocol}://127.0.0.1:${await listenOnLoopback(server)}`;
  }

  close(): void {
    for (const server of this.#servers) server.close().closeAllConnections();
  }

  issue(): { AccessKeyId: string; SecretAccessKey: string; SessionToken: string; Expiration: string } {
    const id = `key-${this.#expiriesMs.size + 1}`;
    const expiryMs = Date.now() + CREDENTIALS_LIFETIME_MS;
    this.#expiriesMs.set(id, expiryMs);
    const Expiration = new Date(expiryMs).toISOString();
    return { AccessKeyId: id, SecretAccessKey: "the-secret", SessionToken: `token-of-${id}`, Expiration };
  }

  /** Lets all credentials expire earlier than their holders expect. */
  expireAll(): void {
    for (const id of this.#expiriesMs.keys()) this.#expiriesMs.set(id, 0);
  }

  #respond(request: IncomingMessage, body: Buffer): Response {
    if (request.url === "/") return this.#assumeRole(new URLSearchParams(body.toString()));
    if (request.url === "/container")
      return this.containerStatus === 200 ? this.#role() : [this.containerStatus];
    return request.url!.startsWith("/latest/") ? this.#metadata(request) : this.#bucket(request, body);
  }

  #assumeRole(form: URLSearchParams): Response {
    const expected = {
      Action: "AssumeRoleWithWebIdentity",
      RoleArn: ROLE_ARN,
      WebIdentityToken: this.webToken,
    };
    if (Object.entries(expected).some(([name, value]) => form.get(name) !== value))
      return [400, toXml({ ErrorResponse: errorOf("InvalidIdentityToken") })];
    const result = toXml({ AssumeRoleWithWebIdentityResult: toXml({ Credentials: toXml(this.issue()) }) });
    return [200, toXml({ AssumeRoleWithWebIdentityResponse: result })];
  }

  #metadata({ method, url, headers }: IncomingMessage): Response {
    if (method === "PUT" && url === "/latest/api/token")
      return headers["x-aws-ec2-metadata-token-ttl-seconds"] ? [200, "metadata-token"] : [400];
    if (headers["x-aws-ec2-metadata-token"] !== "metadata-token") return [401];
    if (url === ROLES_PATH) return [200, "archiver"];
    return url === `${ROLES_PATH}archiver` ? this.#role() : [404];
  }

  #role(): Response {
    const { SessionToken, ...others } = this.issue();
    return [200, JSON.stringify({ Code: "Success", Token: SessionToken, ...others })];
  }

  #bucket({ method, url, headers }: IncomingMessage, body: Buffer): Response {
    const id = /Credential=([^/]+)/.exec(headers.authorization ?? "")?.[1] ?? "";
    const isValid = Date.now() < (this.#expiriesMs.get(id) ?? 0);
    if (!isValid || headers["x-amz-security-token"] !== `token-of-${id}`) {
      this.rejections++;
      return [400, errorOf(isValid ? "InvalidToken" : "ExpiredToken")];
    }
    const { pathname, searchParams } = new URL(url!, "http://localhost");
    const key = pathname.split("/").slice(2).join("/");
    if (method === "PUT") {
      this.#sizesBytes.set(key, body.length);
      this.uploaders.push(id);
    } else if (method === "DELETE") this.#sizesBytes.delete(key);
    if (method !== "GET") return [200];
    const contents = [...this.#sizesBytes]
      .filter(([name]) => name.startsWith(searchParams.get("prefix") ?? ""))
      .map(([Key, Size]) => toXml({ Contents: toXml({ Key, Size }) }));
    return [200, toXml({ ListBucketResult: contents.join("") + toXml({ IsTruncated: false }) })];
  }
}
