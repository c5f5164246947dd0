import assert from "node:assert/strict";
import { Clients } from "../../../src/testing/clients.ts";

describe("The clients of a test cluster", () => {
  it("are destroyed with the cluster, except those that are already closed", async () => {
    const clients = new Clients(["127.0.0.1:1"]);
    const [closed, open] = [clients.connect(), clients.connect()];
    await closed.close();
    const destroyed: string[] = [];
    closed.destroy = () => void destroyed.push("closed");
    open.destroy = () => void destroyed.push("open");
    clients.destroy();
    assert.deepEqual(destroyed, ["open"]);
  });
});
