import {
  type CounterCell,
  exponentialBuckets,
  type HistogramCell,
  type MetricsRegistry,
} from "../../lib/metrics/registry.ts";
import type { PeerObserver } from "../peer/index.ts";

/** What is counted of one peer: cells kept where the hot path finds them with one lookup. */
interface PeerCells {
  readonly id: string;
  readonly sentBytes: CounterCell;
  readonly receivedBytes: CounterCell;
  readonly sendFailures: CounterCell;
  readonly receiveFailures: CounterCell;
  readonly disconnections: CounterCell;
  readonly roundTrip: HistogramCell;
  readonly snapshots: Readonly<Record<"send" | "receive", SnapshotCells>>;
  isKnown: boolean;
  isActive: boolean;
}

interface SnapshotCells {
  readonly successes: CounterCell;
  readonly failures: CounterCell;
  readonly seconds: HistogramCell;
  inFlight: number;
}

/**
 * etcd_network_*_peers, etcd_network_peer_* and etcd_network_snapshot_* (etcd http.md section 5). The series of a
 * peer begin with 0 when it becomes a peer. Call once for a registry.
 */
export function registerPeerMetrics(registry: MetricsRegistry, memberId: bigint): PeerObserver {
  const local = memberId.toString(16);
  const peers = new Map<bigint, PeerCells>();
  const cellsFor = registerCells(registry, local);
  registerGauges(registry, local, peers);
  const heartbeatFailures = registry.counter({
    name: "etcd_server_heartbeat_send_failures_total",
    help: "Heartbeats that this member dropped as the leader: the peer was not connected, or took no more.",
  });
  return new PeerCounts(peers, cellsFor, heartbeatFailures.cell());
}

/** Registers what is counted as it happens; returns what makes the cells of one peer, by its id in hexadecimal. */
function registerCells(registry: MetricsRegistry, local: string): (id: string) => PeerCells {
  const counter = (name: string, help: string, ...labelNames: string[]) =>
    registry.counter({ name, help, labelNames });
  const sentBytes = counter("etcd_network_peer_sent_bytes_total", "Bytes sent to peers.", "To");
  const receivedBytes = counter(
    "etcd_network_peer_received_bytes_total",
    "Bytes received from peers.",
    "From",
  );
  const sendFailures = counter(
    "etcd_network_peer_sent_failures_total",
    "Messages and snapshots that could not be sent to peers.",
    "To",
  );
  const receiveFailures = counter(
    "etcd_network_peer_received_failures_total",
    "Streams and snapshots of peers that were refused for what came on them.",
    "From",
  );
  const disconnections = counter(
    "etcd_network_disconnected_peers_total",
    "Connections to peers that were lost.",
    "Local",
    "Remote",
  );
  const roundTrips = registry.histogram({
    name: "etcd_network_peer_round_trip_time_seconds",
    help: "Time from a ping to its answer, in seconds.",
    labelNames: ["To"],
    buckets: exponentialBuckets(0.0001, 2, 16),
  });
  const sentSnapshots = registerSnapshotCells(registry, "send", "To");
  const receivedSnapshots = registerSnapshotCells(registry, "receive", "From");
  return (id) => ({
    id,
    sentBytes: sentBytes.cell({ To: id }),
    receivedBytes: receivedBytes.cell({ From: id }),
    sendFailures: sendFailures.cell({ To: id }),
    receiveFailures: receiveFailures.cell({ From: id }),
    disconnections: disconnections.cell({ Local: local, Remote: id }),
    roundTrip: roundTrips.cell({ To: id }),
    snapshots: { send: sentSnapshots(id), receive: receivedSnapshots(id) },
    isKnown: false,
    isActive: false,
  });
}

function registerSnapshotCells(
  registry: MetricsRegistry,
  direction: "send" | "receive",
  label: "To" | "From",
): (id: string) => SnapshotCells {
  const name = `etcd_network_snapshot_${direction}`;
  const labelNames = [label];
  const successes = registry.counter({
    name: `${name}_success`,
    help: `Snapshots: ${direction} succeeded.`,
    labelNames,
  });
  const failures = registry.counter({
    name: `${name}_failures`,
    help: `Snapshots: ${direction} failed.`,
    labelNames,
  });
  const seconds = registry.histogram({
    name: `${name}_total_duration_seconds`,
    help: `Time to ${direction} one snapshot, in seconds.`,
    labelNames,
    buckets: exponentialBuckets(0.1, 2, 10),
  });
  return (id) => {
    const labels = { [label]: id };
    return {
      successes: successes.cell(labels),
      failures: failures.cell(labels),
      seconds: seconds.cell(labels),
      inFlight: 0,
    };
  };
}

/** What the peers are now: asked when somebody scrapes. */
function registerGauges(
  registry: MetricsRegistry,
  local: string,
  peers: ReadonlyMap<bigint, PeerCells>,
): void {
  const gauge = (
    name: string,
    help: string,
    labels: (id: string) => Record<string, string>,
    value: (cells: PeerCells) => number,
  ): void =>
    registry.pulledGauge({ name, help, labelNames: Object.keys(labels("")) }, () =>
      Array.from(peers.values(), (cells) => ({ labels: labels(cells.id), value: value(cells) })),
    );
  const between = (id: string) => ({ Local: local, Remote: id });
  gauge("etcd_network_known_peers", "1 for each member that is to be reached.", between, ({ isKnown }) =>
    isKnown ? 1 : 0,
  );
  gauge(
    "etcd_network_active_peers",
    "1 for each peer with an unbroken connection.",
    between,
    ({ isActive }) => (isActive ? 1 : 0),
  );
  gauge(
    "etcd_network_snapshot_send_inflights_total",
    "Snapshots that are being sent.",
    (id) => ({ To: id }),
    ({ snapshots }) => snapshots.send.inFlight,
  );
  gauge(
    "etcd_network_snapshot_receive_inflights_total",
    "Snapshots that are being received.",
    (id) => ({ From: id }),
    ({ snapshots }) => snapshots.receive.inFlight,
  );
}

class PeerCounts implements PeerObserver {
  readonly #peers: Map<bigint, PeerCells>;
  readonly #cellsFor: (id: string) => PeerCells;
  readonly #heartbeatFailures: CounterCell;

  constructor(
    peers: Map<bigint, PeerCells>,
    cellsFor: (id: string) => PeerCells,
    heartbeatFailures: CounterCell,
  ) {
    this.#peers = peers;
    this.#cellsFor = cellsFor;
    this.#heartbeatFailures = heartbeatFailures;
  }

  known(ids: readonly bigint[]): void {
    for (const cells of this.#peers.values()) cells.isKnown = false;
    for (const id of ids) this.#of(id).isKnown = true;
  }

  connected(peer: bigint): void {
    this.#of(peer).isActive = true;
  }

  disconnected(peer: bigint): void {
    const cells = this.#of(peer);
    cells.isActive = false;
    cells.disconnections.value += 1;
  }

  sent(peer: bigint, bytes: number): void {
    this.#of(peer).sentBytes.value += bytes;
  }

  received(peer: bigint, bytes: number): void {
    this.#of(peer).receivedBytes.value += bytes;
  }

  sendFailed(peer: bigint): void {
    this.#of(peer).sendFailures.value += 1;
  }

  heartbeatFailed(): void {
    this.#heartbeatFailures.value += 1;
  }

  receiveFailed(peer: bigint): void {
    this.#of(peer).receiveFailures.value += 1;
  }

  roundTrip(peer: bigint, durationMs: number): void {
    this.#of(peer).roundTrip.observe(durationMs / 1e3);
  }

  snapshotSendStarted(peer: bigint): void {
    this.#of(peer).snapshots.send.inFlight += 1;
  }

  snapshotSendEnded(peer: bigint, succeeded: boolean, durationMs: number): void {
    snapshotEnded(this.#of(peer).snapshots.send, succeeded, durationMs);
  }

  snapshotReceiveStarted(peer: bigint): void {
    this.#of(peer).snapshots.receive.inFlight += 1;
  }

  snapshotReceiveEnded(peer: bigint, succeeded: boolean, durationMs: number): void {
    snapshotEnded(this.#of(peer).snapshots.receive, succeeded, durationMs);
  }

  #of(peer: bigint): PeerCells {
    const existing = this.#peers.get(peer);
    if (existing !== undefined) return existing;
    const cells = this.#cellsFor(peer.toString(16));
    this.#peers.set(peer, cells);
    return cells;
  }
}

function snapshotEnded(cells: SnapshotCells, succeeded: boolean, durationMs: number): void {
  cells.inFlight -= 1;
  (succeeded ? cells.successes : cells.failures).value += 1;
  if (succeeded) cells.seconds.observe(durationMs / 1e3);
}
