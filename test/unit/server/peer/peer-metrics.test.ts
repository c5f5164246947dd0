import assert from "node:assert/strict";
import { MetricsRegistry } from "../../../../src/server/metrics/registry.ts";
import { countTransferEnd, PeerMetrics } from "../../../../src/server/peer/peer-metrics.ts";

const local = 0xabcn;
const peer = 0x8e9e05c52164694dn;
let nowMs = 0;

describe("PeerMetrics", () => {
  it("uses etcd's names and labels, and starts each peer's series at 0", async () => {
    const registry = new MetricsRegistry();
    const metrics = new PeerMetrics(registry, local, 100);
    metrics.setKnown([peer]);
    const text = await registry.render();
    for (const line of [
      'etcd_network_known_peers{Local="abc",Remote="8e9e05c52164694d"} 1',
      'etcd_network_active_peers{Local="abc",Remote="8e9e05c52164694d"} 0',
      'etcd_network_disconnected_peers_total{Local="abc",Remote="8e9e05c52164694d"} 0',
      'etcd_network_peer_sent_bytes_total{To="8e9e05c52164694d"} 0',
      'etcd_network_peer_received_failures_total{From="8e9e05c52164694d"} 0',
      'etcd_network_peer_round_trip_time_seconds_count{To="8e9e05c52164694d"} 0',
      'etcd_network_snapshot_send_success{To="8e9e05c52164694d"} 0',
      'etcd_network_snapshot_receive_inflights_total{From="8e9e05c52164694d"} 0',
    ]) {
      assert.ok(text.includes(`${line}\n`), line);
    }
  });

  it("records connections, bytes, failures and snapshot transfers for each peer", async () => {
    const registry = new MetricsRegistry();
    const metrics = new PeerMetrics(registry, local, 100);
    metrics.setKnown([1n, 2n]);
    const [first, second] = [metrics.of(1n), metrics.of(2n)];
    metrics.setKnown([1n]);
    first.active.value = 1;
    second.disconnections.value++;
    first.sentBytes.value += 120;
    first.receivedBytes.value += 7;
    second.sendFailures.value++;
    // Only the third heartbeat is late. The fourth is the first of a new term.
    for (const [delayMs, term] of [
      [500, 1],
      [200, 1],
      [201, 1],
      [500, 2],
    ] as const) {
      nowMs += delayMs;
      metrics.heartbeatSent(peer, term, nowMs);
    }
    second.receiveFailures.value++;
    first.roundTripSeconds.observe(0.0003);
    first.snapshotsSent.inFlight.value++;
    countTransferEnd(second.snapshotsSent, false, 50);
    countTransferEnd(first.snapshotsReceived, true, 1_500);
    const text = await registry.render();
    for (const line of [
      'etcd_network_known_peers{Local="abc",Remote="abc"} 1',
      'etcd_network_known_peers{Local="abc",Remote="1"} 1',
      'etcd_network_known_peers{Local="abc",Remote="2"} 0',
      'etcd_network_active_peers{Local="abc",Remote="1"} 1',
      'etcd_network_active_peers{Local="abc",Remote="2"} 0',
      'etcd_network_disconnected_peers_total{Local="abc",Remote="2"} 1',
      'etcd_network_peer_sent_bytes_total{To="1"} 120',
      'etcd_network_peer_received_bytes_total{From="1"} 7',
      'etcd_network_peer_sent_failures_total{To="2"} 1',
      "etcd_server_heartbeat_send_failures_total 1",
      'etcd_network_peer_received_failures_total{From="2"} 1',
      'etcd_network_peer_round_trip_time_seconds_bucket{le="0.0004",To="1"} 1',
      'etcd_network_peer_round_trip_time_seconds_bucket{le="0.0002",To="1"} 0',
      'etcd_network_snapshot_send_inflights_total{To="1"} 1',
      'etcd_network_snapshot_send_failures{To="2"} 1',
      'etcd_network_snapshot_receive_success{From="1"} 1',
      'etcd_network_snapshot_receive_total_duration_seconds_sum{From="1"} 1.5',
    ]) {
      assert.ok(text.includes(`${line}\n`), `${line}\n${text}`);
    }
  });
});
