import assert from "node:assert/strict";
import { once } from "node:events";
import { type ClientHttp2Session, connect } from "node:http2";
import { methodOf } from "./api-clients.ts";
import { AuthFixture, spanOf } from "./auth-fixture.ts";

const head = { ":method": "POST", ":path": "/etcdserverpb.Watch/Watch", "content-type": "application/grpc" };

describe("A watch stream without credentials, with authentication enabled", () => {
  let fixture: AuthFixture;
  let session: ClientHttp2Session;
  before(async function () {
    this.timeout(60_000);
    fixture = new AuthFixture();
    await fixture.start();
    session = connect(`http://${fixture.address}`, { settings: { initialWindowSize: 0 } }).on(
      "error",
      () => {},
    );
  });
  after(async () => {
    session?.destroy();
    await fixture.end();
  });

  async function watchRequestsRead(): Promise<number> {
    const text = await (
      await fetch(`http://${fixture.address}/metrics`, { headers: fixture.rootHeaders })
    ).text();
    return Number(/^grpc_server_msg_received_total\{.*grpc_method="Watch".*\} (\d+)/m.exec(text)?.[1]);
  }

  it("is not read further until the server has sent the rejection of the previous request", async () => {
    const request = methodOf("Watch/Watch").requestSerialize({ create_request: spanOf("k") });
    const framed = Buffer.concat([Buffer.from([0, 0, 0, 0, request.length]), request]);
    const stream = session.request(head).on("error", () => {});
    stream.write(Buffer.concat(Array(20).fill(framed)));
    await once(stream, "response");
    await fixture.root("KV/Put", { key: spanOf("k")["key"] });
    assert.equal(await watchRequestsRead(), 1);
    session.settings({ initialWindowSize: 65_535 });
    let responses = "";
    for await (const chunk of stream) {
      responses += chunk;
      if (responses.split("user name is empty").length > 20) return;
    }
    assert.fail("the stream ended before all requests were rejected");
  });
});
