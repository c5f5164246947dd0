/** Runs an S3 server that the pods can reach. */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { Seaweed } from "../../../support/archive/seaweed.ts";

/** The port is fixed, because the release keeps it in a secret between runs of single steps. */
const PORT = 8333;

export interface ObjectStorage {
  readonly url: string;
  /** The AWS_* variables for the pods, in the format of an environment file. */
  readonly envFile: string;
  stop(): Promise<void>;
}

/** Starts a server with an empty bucket. It listens on the loopback interface, so a relay accepts the pods' connections. */
export async function startObjectStorage(address: string): Promise<ObjectStorage> {
  const seaweed = await Seaweed.start();
  const port = Number(new URL(seaweed.endpoint).port);
  const relay = createServer((socket) => pipeline(socket, connect(port, "127.0.0.1"), socket, () => {}));
  await once(relay.listen(PORT, address), "listening");
  const env = { ...seaweed.env, AWS_ENDPOINT_URL: `http://${address}:${PORT}` };
  return {
    url: `s3://${seaweed.bucket}/archive`,
    envFile: Object.entries(env)
      .map((pair) => `${pair.join("=")}\n`)
      .join(""),
    stop() {
      relay.close();
      return seaweed.stop();
    },
  };
}
