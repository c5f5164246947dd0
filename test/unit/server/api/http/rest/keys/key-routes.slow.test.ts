import assert from "node:assert/strict";
import { AuthFixture, DENIED, type Span, spanOf } from "../../../auth-fixture.ts";
import { expectedRejection, grantsOf } from "../../../authorization-oracle.ts";

interface KeyCase {
  readonly method: string;
  readonly target: string;
  readonly headers?: Record<string, string>;
  readonly reads?: Span[];
  readonly writes?: Span[];
}

const key: Span[] = [["a/key"]];
const prefix: Span[] = [["a/", "a0"]];
const everything: Span[] = [["\0", "\0"]];
const cases: readonly KeyCase[] = [
  { method: "GET", target: "a/key", reads: key },
  { method: "HEAD", target: "?key=a/key&serializable", reads: key },
  { method: "GET", target: "a/?prefix&keysOnly&delimiter=/&limit=1", reads: prefix },
  { method: "GET", target: "?prefix", reads: everything },
  { method: "PUT", target: "a/key", writes: key },
  { method: "PUT", target: "a/key?ttl=1h", writes: key },
  { method: "PUT", target: "a/key", headers: { "if-match": "*" }, reads: key, writes: key },
  { method: "DELETE", target: "a/key", writes: key },
  { method: "DELETE", target: "a/key", headers: { "if-match": "*" }, reads: key, writes: key },
  { method: "DELETE", target: "a/?prefix", writes: prefix },
  { method: "DELETE", target: "?prefix&all", writes: everything },
];

describe("Authorization of the routes under /v1/keys", () => {
  const fixture = new AuthFixture();
  const headersOf = new Map<string, object>([
    ["anonymous", {}],
    ["made up", { authorization: "Bearer abc.7" }],
  ]);
  before(async function () {
    this.timeout(60_000);
    await fixture.start();
    for (const [user, grants] of Object.entries(grantsOf)) await fixture.addUser(user, grants);
    for (const user of [...Object.keys(grantsOf), "root"])
      headersOf.set(user, { authorization: `Bearer ${(await fixture.authenticate(user)).authorization}` });
  });
  after(() => fixture.end());

  const state = () =>
    Promise.all([fixture.root("KV/Range", spanOf("\0", "\0")), fixture.root("Lease/LeaseLeases")]);

  for (const { method, target, headers, ...needs } of cases) {
    it(`${method} ${target}${headers ? " with If-Match" : ""} needs the same permissions as over gRPC`, async () => {
      for (const [caller, credentials] of headersOf) {
        await fixture.root("KV/Put", spanOf("a/key"));
        const before = await state();
        const url = `http://${fixture.address}/v1/keys/${target}`;
        const response = await fetch(url, { method, headers: { ...headers, ...credentials } });
        const text = `${caller}: ${await response.text()}`;
        const rejection = expectedRejection(caller, { request: {}, ...needs });
        if (rejection === undefined) assert.ok(response.ok, text);
        else {
          assert.equal(response.status, rejection === DENIED ? 403 : 401, text);
          assert.deepEqual(await state(), before, text);
        }
      }
    });
  }
});
