"""Runs the gRPC interoperability cases with Python's grpcio. ../README.md describes what each case checks."""

import hashlib
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from queue import Queue

sys.path.insert(0, os.getcwd())  # The build writes the generated code to the working directory.

import grpc
import rpc_pb2 as pb
import rpc_pb2_grpc as services

MEBIBYTE = 1 << 20
BIG_VALUES = 24
CALL_TIMEOUT_S = 90  # Default deadline of a call, in seconds.


def filled(size, seed):
    """Returns `size` pseudorandom bytes that are determined by `seed`. Repeats a 64 KiB block for speed."""
    block = hashlib.shake_128(str(seed).encode()).digest(min(size, 65_536) or 1)
    return (block * (size // len(block) + 1))[:size]


def prefix_end(prefix):
    return prefix[:-1] + bytes([prefix[-1] + 1])


def check(holds, *details):
    if not holds:
        raise AssertionError(" ".join(str(each)[:300] for each in details))


def expect_status(code, text, call):
    """Checks that the call fails with this status code and a message that contains `text`."""
    try:
        response = call()
    except grpc.RpcError as error:
        check(error.code() == code and text in (error.details() or ""), "expected", code, text, "got", error)
        return
    raise AssertionError(f"expected {code} {text}, got OK and {str(response)[:100]}")


class Requests:
    """The sending side of a stream: an iterator that ends when it is closed."""

    def __init__(self):
        self.queue = Queue()

    def send(self, message):
        self.queue.put(message)

    def close(self):
        self.queue.put(None)

    def __iter__(self):
        return iter(self.queue.get, None)


class Clients:
    """The stubs of etcd's services for one connection."""

    def __init__(self, target, **options):
        settings = {"grpc.max_receive_message_length": -1, "grpc.max_send_message_length": -1, **options}
        # Without this option, channels to the same address would share one connection.
        settings["grpc.use_local_subchannel_pool"] = 1
        pairs = list(settings.items())
        if target.ca is None:
            self.channel = grpc.insecure_channel(target.endpoint, pairs)
        else:
            self.channel = grpc.secure_channel(target.endpoint, grpc.ssl_channel_credentials(target.ca), pairs)
        self.kv = services.KVStub(self.channel)
        self.watch = services.WatchStub(self.channel)
        self.lease = services.LeaseStub(self.channel)
        self.maintenance = services.MaintenanceStub(self.channel)

    def start_watch(self, prefix, timeout=CALL_TIMEOUT_S):
        """Opens a Watch stream and waits until its watcher is created."""
        requests = Requests()
        requests.send(pb.WatchRequest(create_request=pb.WatchCreateRequest(key=prefix, range_end=prefix_end(prefix))))
        stream = self.watch.Watch(iter(requests), timeout=timeout)
        created = next(stream)
        check(created.created, "watch creation returned", created)
        return requests, stream, created.watch_id

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.channel.close()


def read_events(stream, count, verify):
    """Reads `count` events and checks that their keys are distinct and their revisions increase."""
    seen = set()
    last = 0
    while len(seen) < count:
        for event in next(stream).events:
            check(event.kv.key not in seen and event.kv.mod_revision > last, "event", len(seen), event.kv.key)
            verify(len(seen), event.kv)
            seen.add(event.kv.key)
            last = event.kv.mod_revision


def narrow(target):
    """Opens a connection whose streams have a fixed flow-control window of 64 KiB."""
    return Clients(target, **{"grpc.http2.lookahead_bytes": 65_535, "grpc.http2.bdp_probe": 0})


class Target:
    """One port of the server (plaintext or TLS), with the connection that all cases share."""

    def __init__(self, name, endpoint, ca):
        self.name, self.endpoint, self.ca = name, endpoint, ca
        self.shared = Clients(self)
        self.ports = []

    def key(self, rest):
        return f"python/{self.name}/{rest}".encode()

    def put(self, rest, value=b"", clients=None, **more):
        return (clients or self.shared).kv.Put(
            pb.PutRequest(key=self.key(rest), value=value, **more), timeout=CALL_TIMEOUT_S
        )

    def get(self, rest, clients=None, **more):
        return (clients or self.shared).kv.Range(pb.RangeRequest(key=self.key(rest)), timeout=CALL_TIMEOUT_S, **more)

    def big_request(self, values):
        key = self.key("big/")
        return pb.RangeRequest(key=key, range_end=prefix_end(key), limit=values)

    def read_big(self, values, clients=None):
        found = (clients or self.shared).kv.Range(self.big_request(values), timeout=CALL_TIMEOUT_S)
        self.check_big(found.kvs, values)

    def check_big(self, kvs, values):
        check(len(kvs) == values, len(kvs), "values of", values)
        for i, kv in enumerate(kvs):
            check(kv.value == filled(MEBIBYTE, i), "value", i, "differs from what was written")

    def still_serves(self):
        self.put("after")
        self.read_big(BIG_VALUES)

    def connected_ports(self):
        """Returns the local ports of all established connections to the server. Requires Linux's /proc."""
        server = int(self.endpoint.rsplit(":", 1)[1])
        ports = []
        for table in ("/proc/net/tcp", "/proc/net/tcp6"):
            with open(table, encoding="ascii") as lines:
                for fields in [line.split() for line in lines][1:]:
                    local, remote = [int(address.rsplit(":", 1)[1], 16) for address in fields[1:3]]
                    if fields[3] == "01" and remote == server:
                        ports.append(local)
        return sorted(ports)


def unary(target):
    first = target.put("unary/a", b"1", prev_kv=True)
    target.ports = target.connected_ports()
    second = target.put("unary/a", b"2", prev_kv=True)
    check(not first.HasField("prev_kv") and second.prev_kv.value == b"1", "puts returned", first, second)
    check(second.header.revision == first.header.revision + 1, "revisions", first.header, second.header)
    target.put("unary/b", b"b")
    target.put("unary/c", b"c")
    prefix = target.key("unary/")
    found = target.shared.kv.Range(pb.RangeRequest(key=prefix, range_end=prefix_end(prefix), limit=2), timeout=CALL_TIMEOUT_S)
    check(found.count == 3 and found.more and len(found.kvs) == 2, "range returned", found)
    check(found.kvs[0].value == b"2" and found.kvs[0].version == 2, "range returned", found)
    key = target.key("unary/a")
    txn = pb.TxnRequest(
        compare=[pb.Compare(target=pb.Compare.VERSION, key=key, version=2)],
        success=[
            pb.RequestOp(request_put=pb.PutRequest(key=key, value=b"3")),
            pb.RequestOp(request_range=pb.RangeRequest(key=key)),
        ],
        failure=[pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=key))],
    )
    then = target.shared.kv.Txn(txn, timeout=CALL_TIMEOUT_S)
    check(then.succeeded and len(then.responses) == 2, "txn returned", then)
    check(then.responses[1].response_range.kvs[0].value == b"3", "txn returned", then)
    otherwise = target.shared.kv.Txn(txn, timeout=CALL_TIMEOUT_S)
    check(not otherwise.succeeded and len(otherwise.responses) == 1, "second txn returned", otherwise)
    check(otherwise.responses[0].response_delete_range.deleted == 1, "second txn returned", otherwise)


def errors(target):
    kv = target.shared.kv
    expect_status(
        grpc.StatusCode.NOT_FOUND,
        "etcdserver: requested lease not found",
        lambda: target.put("errors", lease=987654321),
    )
    expect_status(
        grpc.StatusCode.INVALID_ARGUMENT, "etcdserver: key is not provided", lambda: kv.Range(pb.RangeRequest())
    )
    expect_status(
        grpc.StatusCode.OUT_OF_RANGE,
        "etcdserver: mvcc: required revision is a future revision",
        lambda: kv.Range(pb.RangeRequest(key=b"x", revision=1 << 40)),
    )
    nope = target.shared.channel.unary_unary("/etcdserverpb.KV/Nope")
    expect_status(
        grpc.StatusCode.UNIMPLEMENTED, "unknown method Nope for service etcdserverpb.KV", lambda: nope(b"")
    )


def metadata(target):
    target.put("metadata", b"there")

    def read(*pairs):
        found = target.get("metadata", metadata=pairs)
        check(len(found.kvs) == 1 and found.kvs[0].value == b"there", "unexpected response:", found)

    for i in range(200):
        read(
            (f"x-name-{i}", f"value {i * i}"),
            ("x-changing", str(i)),
            ("x-changing", "again"),
            ("x-bytes-bin", filled(i, i)),
        )
    # This header is too large for one frame, so it needs HEADERS and CONTINUATION.
    read(("x-long", "long" * 5_000))
    read()


def value_1mib(target):
    value = filled(MEBIBYTE, 1)
    target.put("value", value)
    check(target.get("value").kvs[0].value == value, "the value differs from what was written")


def request_too_large(target):
    expect_status(
        grpc.StatusCode.INVALID_ARGUMENT,
        "etcdserver: request is too large",
        lambda: target.put("too-large", bytes(1_600_000)),
    )
    expect_status(
        grpc.StatusCode.RESOURCE_EXHAUSTED, "larger than max", lambda: target.put("too-large", bytes(8 * MEBIBYTE))
    )
    target.put("too-large", b"small")


def response_24mib(target):
    for i in range(BIG_VALUES):
        target.put(f"big/{i:02}", filled(MEBIBYTE, i))
    target.read_big(BIG_VALUES)


def response_over_client_limit(target):
    with Clients(target, **{"grpc.max_receive_message_length": 4 * MEBIBYTE}) as limited:
        for _ in range(3):
            expect_status(grpc.StatusCode.RESOURCE_EXHAUSTED, "", lambda: target.read_big(BIG_VALUES, limited))
            target.read_big(2, limited)


def snapshot(target):
    parts = list(target.shared.maintenance.Snapshot(pb.SnapshotRequest(), timeout=CALL_TIMEOUT_S))
    whole = b"".join(part.blob for part in parts)
    check(len(whole) > BIG_VALUES * MEBIBYTE and parts[-1].remaining_bytes == 0, len(whole), "bytes")
    digest = hashlib.sha256(whole[:-32]).digest()
    check(digest == whole[-32:], "the snapshot's trailing SHA-256 digest does not match its content")


def range_stream(target):
    parts = list(target.shared.kv.RangeStream(target.big_request(0), timeout=CALL_TIMEOUT_S))
    check(len(parts) > 1, len(parts), "chunks")
    target.check_big([kv for part in parts for kv in part.range_response.kvs], BIG_VALUES)


def watch(target):
    requests, stream, watch_id = target.shared.start_watch(target.key("watch/"))
    with ThreadPoolExecutor(20) as pool:
        names = [f"watch/{i}" for i in range(2_000)]
        puts = [pool.submit(target.put, name, target.key(name)) for name in names]
        read_events(stream, 2_000, lambda _, kv: check(kv.key == kv.value, kv))
        for put in puts:
            put.result()
    requests.send(pb.WatchRequest(cancel_request=pb.WatchCancelRequest(watch_id=watch_id)))
    canceled = next(stream)
    check(canceled.canceled and canceled.watch_id == watch_id, "cancel returned", canceled)
    stream.cancel()
    requests.close()


def watch_100_streams(target):
    prefix = target.key("together/")
    opened = [target.shared.start_watch(prefix) for _ in range(100)]
    target.put("together/x", b"seen")
    for requests, stream, _ in opened:
        read_events(stream, 1, lambda _, kv: check(kv.value == b"seen", kv))
        stream.cancel()
        requests.close()


def lease_keep_alive(target):
    lease = target.shared.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=60), timeout=CALL_TIMEOUT_S)
    requests = Requests()
    stream = target.shared.lease.LeaseKeepAlive(iter(requests), timeout=CALL_TIMEOUT_S)

    def renew(lease_id, ttl):
        requests.send(pb.LeaseKeepAliveRequest(ID=lease_id))
        response = next(stream)
        check(response.ID == lease_id and response.TTL == ttl, "unexpected response:", response)

    for _ in range(10):
        renew(lease.ID, 60)
    renew(987654321, 0)
    requests.close()
    check(next(stream, None) is None and stream.code() == grpc.StatusCode.OK, "the stream ended with", stream.code())


def small_window(target):
    with narrow(target) as clients, ThreadPoolExecutor(16) as pool:
        reads = [pool.submit(target.read_big, 8, clients) for _ in range(16)]
        completed = 0
        while not all(read.done() for read in reads):
            target.put("concurrent", clients=clients)
            completed += 1
        for read in reads:
            read.result()
    check(completed >= 2, "only", completed, "small calls completed during the large calls")


def slow_watch(target):
    with narrow(target) as clients:
        requests, stream, _ = clients.start_watch(target.key("slow/"))
        for i in range(256):
            target.put(f"slow/{i:03}", filled(65_536, i))
        # The connection must still serve other calls while its watch is not being read.
        target.put("concurrent", clients=clients)

        def verify(i, kv):
            check(kv.key == target.key(f"slow/{i:03}") and kv.value == filled(65_536, i), "event", i, "is", kv.key)

        read_events(stream, 256, verify)
        stream.cancel()
        requests.close()


def cancel_unary(target):
    canceled = 0
    for attempt in range(40):
        call = target.shared.kv.Range.future(target.big_request(BIG_VALUES), timeout=CALL_TIMEOUT_S)
        time.sleep(attempt * 0.0005)
        call.cancel()
        try:
            call.result()
        except grpc.FutureCancelledError:
            check(call.code() == grpc.StatusCode.CANCELLED, call.code())
            canceled += 1
    check(canceled >= 20, "only", canceled, "of 40 calls were canceled before they completed")
    target.still_serves()


def cancel_streams(target):
    for _ in range(40):
        parts = target.shared.maintenance.Snapshot(pb.SnapshotRequest(), timeout=CALL_TIMEOUT_S)
        next(parts)
        requests, stream, _ = target.shared.start_watch(target.key("canceled/"))
        parts.cancel()
        stream.cancel()
        requests.close()
        expect_status(grpc.StatusCode.CANCELLED, "", lambda: list(parts))
        expect_status(grpc.StatusCode.CANCELLED, "", lambda: list(stream))
    target.still_serves()


def deadline(target):
    started = time.monotonic()
    requests, stream, _ = target.shared.start_watch(target.key("deadline/"), timeout=2)
    expect_status(grpc.StatusCode.DEADLINE_EXCEEDED, "", lambda: next(stream))
    took = time.monotonic() - started
    requests.close()
    check(1.9 < took < 10, "a watch with a deadline of 2 s ended after", took)
    for attempt in range(20):
        seconds = (1 + attempt // 2) / 1_000
        expect_status(
            grpc.StatusCode.DEADLINE_EXCEEDED,
            "",
            lambda: target.shared.kv.Range(target.big_request(BIG_VALUES), timeout=seconds),
        )
    target.still_serves()


def calls_1000(target):
    def key(i):
        return target.key(f"load/{i}")

    kv = target.shared.kv
    puts = [kv.Put.future(pb.PutRequest(key=key(i), value=filled(100, i)), timeout=CALL_TIMEOUT_S) for i in range(1_000)]
    for put in puts:
        put.result()
    reads = [kv.Range.future(pb.RangeRequest(key=key(i)), timeout=CALL_TIMEOUT_S) for i in range(1_000)]
    for i, read in enumerate(reads):
        found = read.result()
        check(len(found.kvs) == 1 and found.kvs[0].value == filled(100, i), "key", i, "unexpected response:", found)


def same_connection(target):
    for _ in range(50):
        now = target.connected_ports()
        if len(target.ports) == 1 and now == target.ports:
            return
        time.sleep(0.1)  # Connections opened by other cases may take a moment to close.
    raise AssertionError(f"the connection changed: local ports were {target.ports} and are now {now}")


CASES = {
    "unary": unary,
    "errors": errors,
    "metadata": metadata,
    "value-1mib": value_1mib,
    "request-too-large": request_too_large,
    "response-24mib": response_24mib,
    "response-over-client-limit": response_over_client_limit,
    "snapshot": snapshot,
    "range-stream": range_stream,
    "watch": watch,
    "watch-100-streams": watch_100_streams,
    "lease-keep-alive": lease_keep_alive,
    "small-window": small_window,
    "slow-watch": slow_watch,
    "cancel-unary": cancel_unary,
    "cancel-streams": cancel_streams,
    "deadline": deadline,
    "calls-1000": calls_1000,
    "same-connection": same_connection,
}


def main():
    with open(os.environ["METASTORE_AUTHORITY"], "rb") as file:
        ca = file.read()
    passed = failed = 0
    for name, endpoint, root in (
        ("plain", os.environ.get("METASTORE_PLAIN"), None),
        ("tls", os.environ.get("METASTORE_TLS"), ca),
    ):
        if not endpoint:
            continue
        target = Target(name, endpoint, root)
        for title, run in CASES.items():
            try:
                run(target)
                passed += 1
                print(f"ok {name}: {title}")
            except Exception as error:  # Continue with the next case after any failure.
                failed += 1
                text = " ".join(f"{type(error).__name__}: {error}".split())
                print(f"not ok {name}: {title}: {text[:1000]}")
        target.shared.channel.close()
    print(f"grpc-stack: grpcio {grpc.__version__}")
    print(f"{passed} passed, {failed} failed", flush=True)
    # Exit immediately, because threads blocked on a failed case's stream would keep the process alive.
    os._exit(0 if failed == 0 and passed > 0 else 1)


main()
