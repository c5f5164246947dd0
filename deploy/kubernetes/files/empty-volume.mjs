// Lets the pods of a release find out whether all their volumes are empty. start.sh runs it.
//
//   announce     Responds on the metrics port until the member starts. The pod is then alive, but not ready.
//   check FILE   Succeeds if every host in FILE announces an empty volume.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";

const PORT = 2381;
const TIMEOUT_MS = 3_000;
const [mode, hostsFile] = process.argv.slice(2);

/** The response names the pod, because a stale DNS record can lead to another pod. */
async function isEmpty(host) {
  try {
    const response = await fetch(`http://${host}:${PORT}/empty-volume`, {
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    return (await response.text()) === host;
  } catch {
    return false;
  }
}

if (mode === "announce") {
  const ownHost = new URL(process.env.ETCD_INITIAL_ADVERTISE_PEER_URLS).hostname;
  createServer(({ url }, response) => {
    response.statusCode = url === "/livez" || url === "/empty-volume" ? 200 : 503;
    response.end(url === "/empty-volume" ? ownHost : "the volume is empty; waiting to join the cluster\n");
  }).listen(PORT);
} else {
  const hosts = readFileSync(hostsFile, "utf8").trim().split("\n");
  const results = await Promise.all(hosts.map(isEmpty));
  const others = hosts.filter((_, index) => !results[index]);
  if (others.length > 0) console.error(`not creating a cluster, because these pods may have data: ${others}`);
  process.exit(others.length > 0 ? 1 : 0);
}
