package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

const (
	mebibyte  = 1 << 20
	bigValues = 24
)

var cases = []struct {
	name string
	run  func(context.Context, *target) error
}{
	{"unary", unary},
	{"errors", errorStatuses},
	{"metadata", manyMetadata},
	{"value-1mib", value1MiB},
	{"request-too-large", requestTooLarge},
	{"response-24mib", response24MiB},
	{"response-over-client-limit", responseOverClientLimit},
	{"snapshot", snapshot},
	{"range-stream", rangeStream},
	{"watch", watchEvents},
	{"watch-100-streams", watch100Streams},
	{"lease-keep-alive", leaseKeepAlive},
	{"small-window", smallWindow},
	{"slow-watch", slowWatch},
	{"cancel-unary", cancelUnary},
	{"cancel-streams", cancelStreams},
	{"deadline", deadlines},
	{"calls-1000", calls1000},
	{"same-connection", sameConnection},
}

func unary(ctx context.Context, t *target) error {
	put := func(key []byte, value string) (*pb.PutResponse, error) {
		return t.kv.Put(ctx, &pb.PutRequest{Key: key, Value: []byte(value), PrevKv: true})
	}
	first, err := put(t.key("unary/a"), "1")
	if err != nil {
		return err
	}
	t.ports = t.connectedPorts()
	second, err := put(t.key("unary/a"), "2")
	if err != nil {
		return err
	}
	if first.PrevKv != nil || string(second.GetPrevKv().GetValue()) != "1" || second.Header.Revision != first.Header.Revision+1 {
		return fmt.Errorf("puts returned %v, %v", first, second)
	}
	for _, name := range []string{"b", "c"} {
		if _, err := put(t.key("unary/", name), name); err != nil {
			return err
		}
	}
	found, err := t.kv.Range(ctx, &pb.RangeRequest{Key: t.key("unary/"), RangeEnd: prefixEnd(t.key("unary/")), Limit: 2})
	if err != nil {
		return err
	}
	if found.Count != 3 || !found.More || len(found.Kvs) != 2 || string(found.Kvs[0].Value) != "2" || found.Kvs[0].Version != 2 {
		return fmt.Errorf("range returned %v", found)
	}
	txn := &pb.TxnRequest{
		Compare: []*pb.Compare{{
			Target: pb.Compare_VERSION, Key: t.key("unary/a"), TargetUnion: &pb.Compare_Version{Version: 2},
		}},
		Success: []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: t.key("unary/a"), Value: []byte("3")}}},
			{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: t.key("unary/a")}}},
		},
		Failure: []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: t.key("unary/a")}}},
		},
	}
	then, err := t.kv.Txn(ctx, txn)
	if err != nil {
		return err
	}
	if !then.Succeeded || len(then.Responses) != 2 || string(then.Responses[1].GetResponseRange().Kvs[0].Value) != "3" {
		return fmt.Errorf("txn returned %v", then)
	}
	otherwise, err := t.kv.Txn(ctx, txn)
	if err != nil {
		return err
	}
	if otherwise.Succeeded || len(otherwise.Responses) != 1 || otherwise.Responses[0].GetResponseDeleteRange().Deleted != 1 {
		return fmt.Errorf("second txn returned %v", otherwise)
	}
	return nil
}

func errorStatuses(ctx context.Context, t *target) error {
	_, noLease := t.kv.Put(ctx, &pb.PutRequest{Key: t.key("errors"), Lease: 987654321})
	_, noKey := t.kv.Range(ctx, &pb.RangeRequest{})
	_, future := t.kv.Range(ctx, &pb.RangeRequest{Key: t.key("errors"), Revision: 1 << 40})
	unknown := t.conn.Invoke(ctx, "/etcdserverpb.KV/Nope", &pb.RangeRequest{}, &pb.RangeResponse{})
	return errors.Join(
		expectStatus(noLease, codes.NotFound, "etcdserver: requested lease not found"),
		expectStatus(noKey, codes.InvalidArgument, "etcdserver: key is not provided"),
		expectStatus(future, codes.OutOfRange, "etcdserver: mvcc: required revision is a future revision"),
		expectStatus(unknown, codes.Unimplemented, "unknown method Nope for service etcdserverpb.KV"),
	)
}

func manyMetadata(ctx context.Context, t *target) error {
	key := t.key("metadata")
	if _, err := t.kv.Put(ctx, &pb.PutRequest{Key: key, Value: []byte("there")}); err != nil {
		return err
	}
	read := func(pairs ...string) error {
		found, err := t.kv.Range(metadata.AppendToOutgoingContext(ctx, pairs...), &pb.RangeRequest{Key: key})
		if err == nil && (len(found.Kvs) != 1 || string(found.Kvs[0].Value) != "there") {
			err = fmt.Errorf("unexpected response: %v", found)
		}
		return err
	}
	for i := range 200 {
		binary := string(filled(i, i))
		err := read(fmt.Sprint("x-name-", i), fmt.Sprint("value ", i*i), "x-changing", fmt.Sprint(i), "x-changing", "again", "x-bytes-bin", binary)
		if err != nil {
			return fmt.Errorf("call %d: %w", i, err)
		}
	}
	// This header is too large for one frame, so it needs HEADERS and CONTINUATION.
	if err := read("x-long", string(bytes.Repeat([]byte("long"), 5_000))); err != nil {
		return fmt.Errorf("20,000 bytes: %w", err)
	}
	return read()
}

func value1MiB(ctx context.Context, t *target) error {
	value := filled(mebibyte, 1)
	if _, err := t.kv.Put(ctx, &pb.PutRequest{Key: t.key("value"), Value: value}); err != nil {
		return err
	}
	found, err := t.kv.Range(ctx, &pb.RangeRequest{Key: t.key("value")})
	if err != nil {
		return err
	}
	if len(found.Kvs) != 1 || !bytes.Equal(found.Kvs[0].Value, value) {
		return errors.New("the value differs from what was written")
	}
	return nil
}

func requestTooLarge(ctx context.Context, t *target) error {
	_, above := t.kv.Put(ctx, &pb.PutRequest{Key: t.key("too-large"), Value: make([]byte, 1_600_000)})
	_, farAbove := t.kv.Put(ctx, &pb.PutRequest{Key: t.key("too-large"), Value: make([]byte, 8*mebibyte)})
	_, after := t.kv.Put(ctx, &pb.PutRequest{Key: t.key("too-large"), Value: []byte("small")})
	return errors.Join(
		expectStatus(above, codes.InvalidArgument, "etcdserver: request is too large"),
		expectStatus(farAbove, codes.ResourceExhausted, "larger than max"),
		after,
	)
}

func bigRange(t *target, values int) *pb.RangeRequest {
	return &pb.RangeRequest{Key: t.key("big/"), RangeEnd: prefixEnd(t.key("big/")), Limit: int64(values)}
}

func checkBig(found *pb.RangeResponse, values int) error {
	if len(found.Kvs) != values {
		return fmt.Errorf("%d values of %d", len(found.Kvs), values)
	}
	for i, kv := range found.Kvs {
		if !bytes.Equal(kv.Value, filled(mebibyte, i)) {
			return fmt.Errorf("value %d differs from what was written", i)
		}
	}
	return nil
}

func response24MiB(ctx context.Context, t *target) error {
	for i := range bigValues {
		request := &pb.PutRequest{Key: t.key(fmt.Sprintf("big/%02d", i)), Value: filled(mebibyte, i)}
		if _, err := t.kv.Put(ctx, request); err != nil {
			return err
		}
	}
	found, err := t.kv.Range(ctx, bigRange(t, bigValues))
	if err != nil {
		return err
	}
	return checkBig(found, bigValues)
}

func responseOverClientLimit(ctx context.Context, t *target) error {
	limited := t.dial(grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(4 * mebibyte)))
	defer limited.conn.Close()
	for range 3 {
		_, err := limited.kv.Range(ctx, bigRange(t, bigValues))
		if err := expectStatus(err, codes.ResourceExhausted, ""); err != nil {
			return err
		}
		found, err := limited.kv.Range(ctx, bigRange(t, 2))
		if err != nil {
			return err
		}
		if err := checkBig(found, 2); err != nil {
			return err
		}
	}
	return nil
}

func snapshot(ctx context.Context, t *target) error {
	stream, err := t.maintenance.Snapshot(ctx, &pb.SnapshotRequest{})
	if err != nil {
		return err
	}
	var bytesRead []byte
	remaining := uint64(1)
	for {
		part, err := stream.Recv()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		bytesRead = append(bytesRead, part.Blob...)
		remaining = part.RemainingBytes
	}
	if len(bytesRead) < bigValues*mebibyte || remaining != 0 {
		return fmt.Errorf("%d bytes, %d remaining", len(bytesRead), remaining)
	}
	content, digest := bytesRead[:len(bytesRead)-sha256.Size], bytesRead[len(bytesRead)-sha256.Size:]
	if sum := sha256.Sum256(content); !bytes.Equal(sum[:], digest) {
		return errors.New("the snapshot's trailing SHA-256 digest does not match its content")
	}
	return nil
}

func rangeStream(ctx context.Context, t *target) error {
	stream, err := t.kv.RangeStream(ctx, bigRange(t, 0))
	if err != nil {
		return err
	}
	whole := &pb.RangeResponse{}
	chunks := 0
	for {
		part, err := stream.Recv()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		chunks++
		whole.Kvs = append(whole.Kvs, part.RangeResponse.Kvs...)
	}
	if chunks < 2 {
		return fmt.Errorf("%d chunks", chunks)
	}
	return checkBig(whole, bigValues)
}

// startWatch opens a stream with one watcher on a prefix and waits until it is created.
func startWatch(ctx context.Context, client pb.WatchClient, prefix []byte) (pb.Watch_WatchClient, int64, error) {
	stream, err := client.Watch(ctx)
	if err != nil {
		return nil, 0, err
	}
	create := &pb.WatchCreateRequest{Key: prefix, RangeEnd: prefixEnd(prefix)}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}); err != nil {
		return nil, 0, err
	}
	created, err := stream.Recv()
	if err == nil && !created.Created {
		err = fmt.Errorf("watch creation returned %v", created)
	}
	return stream, created.GetWatchId(), err
}

// readEvents reads n events and checks that their keys are distinct and their revisions increase.
func readEvents(stream pb.Watch_WatchClient, n int, check func(key string, value []byte) error) error {
	seen := map[string]bool{}
	last := int64(0)
	for len(seen) < n {
		response, err := stream.Recv()
		if err != nil {
			return fmt.Errorf("after %d events: %w", len(seen), err)
		}
		for _, event := range response.Events {
			key := string(event.Kv.Key)
			if seen[key] || event.Kv.ModRevision <= last {
				return fmt.Errorf("event %d: key %s, revision %d after %d", len(seen), key, event.Kv.ModRevision, last)
			}
			if err := check(key, event.Kv.Value); err != nil {
				return err
			}
			seen[key], last = true, event.Kv.ModRevision
		}
	}
	return nil
}

func watchEvents(ctx context.Context, t *target) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, id, err := startWatch(ctx, t.watch, t.key("watch/"))
	if err != nil {
		return err
	}
	puts := make(chan error, 1)
	go func() {
		puts <- all(20, func(worker int) error {
			for i := range 100 {
				key := t.key(fmt.Sprintf("watch/%d-%d", worker, i))
				if _, err := t.kv.Put(ctx, &pb.PutRequest{Key: key, Value: key}); err != nil {
					return err
				}
			}
			return nil
		})
	}()
	err = readEvents(stream, 2_000, func(key string, value []byte) error {
		if key != string(value) {
			return fmt.Errorf("key %s has value %q", key, value)
		}
		return nil
	})
	if err := errors.Join(err, <-puts); err != nil {
		return err
	}
	cancelRequest := &pb.WatchCancelRequest{WatchId: id}
	if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: cancelRequest}}); err != nil {
		return err
	}
	canceled, err := stream.Recv()
	if err != nil {
		return err
	}
	if !canceled.Canceled || canceled.WatchId != id {
		return fmt.Errorf("cancel returned %v", canceled)
	}
	return nil
}

func watch100Streams(ctx context.Context, t *target) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	prefix := t.key("together/")
	streams := make([]pb.Watch_WatchClient, 100)
	err := all(len(streams), func(i int) (err error) {
		streams[i], _, err = startWatch(ctx, t.watch, prefix)
		return err
	})
	if err != nil {
		return err
	}
	if _, err := t.kv.Put(ctx, &pb.PutRequest{Key: t.key("together/x"), Value: []byte("seen")}); err != nil {
		return err
	}
	return all(len(streams), func(i int) error {
		return readEvents(streams[i], 1, func(_ string, value []byte) error {
			if string(value) != "seen" {
				return fmt.Errorf("value %q", value)
			}
			return nil
		})
	})
}

func leaseKeepAlive(ctx context.Context, t *target) error {
	granted, err := t.lease.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60})
	if err != nil {
		return err
	}
	stream, err := t.lease.LeaseKeepAlive(ctx)
	if err != nil {
		return err
	}
	renew := func(id int64, ttl int64) error {
		if err := stream.Send(&pb.LeaseKeepAliveRequest{ID: id}); err != nil {
			return err
		}
		response, err := stream.Recv()
		if err == nil && (response.ID != id || response.TTL != ttl) {
			err = fmt.Errorf("unexpected response: %v", response)
		}
		return err
	}
	for range 10 {
		if err := renew(granted.ID, 60); err != nil {
			return err
		}
	}
	if err := renew(987654321, 0); err != nil {
		return fmt.Errorf("no such lease: %w", err)
	}
	if err := stream.CloseSend(); err != nil {
		return err
	}
	if _, err := stream.Recv(); err != io.EOF {
		return fmt.Errorf("the stream ended with %w", orOK(err))
	}
	return nil
}

func (t *target) dialWithSmallWindow() *clients {
	return t.dial(grpc.WithInitialWindowSize(65_535), grpc.WithInitialConnWindowSize(65_535))
}

func smallWindow(ctx context.Context, t *target) error {
	narrow := t.dialWithSmallWindow()
	defer narrow.conn.Close()
	var running atomic.Int32
	running.Store(16)
	completed := 0
	puts := make(chan error, 1)
	go func() {
		for running.Load() > 0 {
			if _, err := narrow.kv.Put(ctx, &pb.PutRequest{Key: t.key("concurrent")}); err != nil {
				puts <- err
				return
			}
			completed++
		}
		puts <- nil
	}()
	err := all(16, func(int) error {
		defer running.Add(-1)
		found, err := narrow.kv.Range(ctx, bigRange(t, 8))
		if err != nil {
			return err
		}
		return checkBig(found, 8)
	})
	if err := errors.Join(err, <-puts); err != nil {
		return err
	}
	if completed < 2 {
		return fmt.Errorf("only %d small calls completed during the large calls", completed)
	}
	return nil
}

func slowWatch(ctx context.Context, t *target) error {
	narrow := t.dialWithSmallWindow()
	defer narrow.conn.Close()
	prefix := t.key("slow/")
	stream, _, err := startWatch(ctx, narrow.watch, prefix)
	if err != nil {
		return err
	}
	for i := range 256 {
		key := t.key(fmt.Sprintf("slow/%03d", i))
		if _, err := t.kv.Put(ctx, &pb.PutRequest{Key: key, Value: filled(65_536, i)}); err != nil {
			return err
		}
	}
	// The connection must still serve other calls while its watch is not being read.
	if _, err := narrow.kv.Put(ctx, &pb.PutRequest{Key: t.key("concurrent")}); err != nil {
		return fmt.Errorf("put during the unread watch: %w", err)
	}
	next := 0
	return readEvents(stream, 256, func(key string, value []byte) error {
		if key != string(t.key(fmt.Sprintf("slow/%03d", next))) || !bytes.Equal(value, filled(65_536, next)) {
			return fmt.Errorf("event %d has the wrong key (%s) or value", next, key)
		}
		next++
		return nil
	})
}

// stillServes checks that the shared connection still serves a small and a large call.
func stillServes(ctx context.Context, t *target) error {
	if _, err := t.kv.Put(ctx, &pb.PutRequest{Key: t.key("after")}); err != nil {
		return err
	}
	found, err := t.kv.Range(ctx, bigRange(t, bigValues))
	if err != nil {
		return err
	}
	return checkBig(found, bigValues)
}

func cancelUnary(ctx context.Context, t *target) error {
	var canceled atomic.Int32
	for round := range 40 {
		callCtx, cancel := context.WithCancel(ctx)
		timer := time.AfterFunc(time.Duration(round)*500*time.Microsecond, cancel)
		_, err := t.kv.Range(callCtx, bigRange(t, bigValues))
		timer.Stop()
		cancel()
		if err == nil {
			continue
		}
		if err := expectStatus(err, codes.Canceled, ""); err != nil {
			return err
		}
		canceled.Add(1)
	}
	if canceled.Load() < 20 {
		return fmt.Errorf("only %d of 40 calls were canceled before they completed", canceled.Load())
	}
	return stillServes(ctx, t)
}

func cancelStreams(ctx context.Context, t *target) error {
	for range 40 {
		callCtx, cancel := context.WithCancel(ctx)
		parts, err := t.maintenance.Snapshot(callCtx, &pb.SnapshotRequest{})
		if err == nil {
			_, err = parts.Recv()
		}
		watch, _, watchErr := startWatch(callCtx, t.watch, t.key("canceled/"))
		cancel()
		if err := errors.Join(err, watchErr); err != nil {
			return err
		}
		for err == nil {
			_, err = parts.Recv()
		}
		_, watchErr = watch.Recv()
		if err := errors.Join(expectStatus(err, codes.Canceled, ""), expectStatus(watchErr, codes.Canceled, "")); err != nil {
			return err
		}
	}
	return stillServes(ctx, t)
}

func deadlines(ctx context.Context, t *target) error {
	started := time.Now()
	watchCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	stream, _, err := startWatch(watchCtx, t.watch, t.key("deadline/"))
	if err != nil {
		return err
	}
	_, err = stream.Recv()
	if took := time.Since(started); took < 1900*time.Millisecond || took > 10*time.Second {
		return fmt.Errorf("a watch with a deadline of 2 s ended after %s with %s", took, status.Code(err))
	}
	if err := expectStatus(err, codes.DeadlineExceeded, ""); err != nil {
		return err
	}
	for round := range 20 {
		callCtx, cancel := context.WithTimeout(ctx, time.Duration(1+round/2)*time.Millisecond)
		_, err := t.kv.Range(callCtx, bigRange(t, bigValues))
		cancel()
		if err := expectStatus(err, codes.DeadlineExceeded, ""); err != nil {
			return err
		}
	}
	return stillServes(ctx, t)
}

func calls1000(ctx context.Context, t *target) error {
	key := func(i int) []byte { return t.key("load/", i) }
	err := all(1_000, func(i int) error {
		_, err := t.kv.Put(ctx, &pb.PutRequest{Key: key(i), Value: filled(100, i)})
		return err
	})
	if err != nil {
		return err
	}
	return all(1_000, func(i int) error {
		found, err := t.kv.Range(ctx, &pb.RangeRequest{Key: key(i)})
		if err == nil && (len(found.Kvs) != 1 || !bytes.Equal(found.Kvs[0].Value, filled(100, i))) {
			err = fmt.Errorf("key %d returned %v", i, found)
		}
		return err
	})
}

func sameConnection(_ context.Context, t *target) error {
	// Connections opened by other cases may take a moment to close.
	var now []int
	for range 50 {
		now = t.connectedPorts()
		if len(t.ports) == 1 && slices.Equal(now, t.ports) {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("the connection changed: local ports were %v and are now %v", t.ports, now)
}
