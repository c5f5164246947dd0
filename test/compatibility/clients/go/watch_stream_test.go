package conformance

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// watchStream is a raw gRPC Watch stream that bypasses clientv3's watch logic.
type watchStream struct {
	f      *fixture
	stream grpc.BidiStreamingClient[pb.WatchRequest, pb.WatchResponse]
	cancel context.CancelFunc
	inbox  chan *pb.WatchResponse
	failed chan error
}

func (f *fixture) watchStream() *watchStream {
	f.Helper()
	f.connect()
	ctx, cancel := context.WithCancel(f.ctx)
	f.Cleanup(cancel)
	stream, err := pb.NewWatchClient(f.client.ActiveConnection()).Watch(ctx, grpc.MaxCallRecvMsgSize(64<<20))
	f.ok(err)
	w := &watchStream{f: f, stream: stream, cancel: cancel, inbox: make(chan *pb.WatchResponse, 64), failed: make(chan error, 1)}
	go func() {
		for {
			resp, err := stream.Recv()
			if err != nil {
				w.failed <- err
				return
			}
			w.inbox <- resp
		}
	}()
	return w
}

func (w *watchStream) create(request *pb.WatchCreateRequest) {
	w.f.Helper()
	if request.StartRevision == 0 && len(serverEndpoints()) > 1 {
		request = proto.Clone(request).(*pb.WatchCreateRequest)
		request.StartRevision = w.f.nextRevision()
	}
	w.f.ok(w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}))
}

func (w *watchStream) cancelWatch(id int64) {
	w.f.Helper()
	w.f.ok(w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}))
}

func (w *watchStream) next() *pb.WatchResponse {
	w.f.Helper()
	select {
	case resp := <-w.inbox:
		return resp
	case err := <-w.failed:
		w.f.Fatalf("the stream ended: %v", err)
	case <-time.After(10 * time.Second):
		w.f.Fatal("no response for 10 s")
	}
	return nil
}

func (w *watchStream) quiet() {
	w.f.Helper()
	select {
	case resp := <-w.inbox:
		w.f.Fatalf("unexpected response: %v", resp)
	case err := <-w.failed:
		w.f.Fatalf("the stream ended: %v", err)
	case <-time.After(300 * time.Millisecond):
	}
}

func TestWatchIdsCountFromZeroOnEachStream(t *testing.T) {
	f := start(t)
	w := f.watchStream()
	for want := range int64(3) {
		w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
		resp := w.next()
		f.is("created", resp.Created, true)
		f.is("id", resp.WatchId, want)
		f.is("canceled", resp.Canceled, false)
	}
	other := f.watchStream()
	other.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
	f.is("id on another stream", other.next().WatchId, int64(0))
}

func TestAssignedWatchIdsSkipAnIdThatTheClientChose(t *testing.T) {
	f := start(t)
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a")), WatchId: 1})
	f.is("chosen", w.next().WatchId, int64(1))
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
	f.is("first free", w.next().WatchId, int64(0))
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
	f.is("skips the chosen", w.next().WatchId, int64(2))
}

func TestWatchIdInUseIsRejectedOnItsStream(t *testing.T) {
	f := start(t)
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a")), WatchId: 7})
	w.next()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a")), WatchId: 7})
	resp := w.next()
	f.is("created", resp.Created, true)
	f.is("canceled", resp.Canceled, true)
	f.is("id", resp.WatchId, int64(-1))
	f.is("reason", resp.CancelReason, "mvcc: duplicate watch ID provided on the WatchStream")
	f.put("a", "1")
	f.is("id of the original watch", w.next().WatchId, int64(7))
}

func TestEmptyRangeCannotBeWatched(t *testing.T) {
	f := start(t)
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("b")), RangeEnd: []byte(f.key("a"))})
	resp := w.next()
	f.is("canceled", resp.Canceled, true)
	f.is("id", resp.WatchId, int64(-1))
	f.is("created", resp.Created, true)
	if serverVersion >= "3.5" {
		f.is("reason", resp.CancelReason, "mvcc: watcher range is empty")
	}
}

func TestWatchCancelIsAcknowledgedOnceAndStopsEvents(t *testing.T) {
	f := start(t)
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
	id := w.next().WatchId
	w.cancelWatch(id)
	resp := w.next()
	f.is("canceled", resp.Canceled, true)
	f.is("created", resp.Created, false)
	f.is("id", resp.WatchId, id)
	f.is("reason", resp.CancelReason, "")
	f.put("a", "1")
	w.quiet()
}

func TestCancelOfAnUnknownWatchGetsNoResponse(t *testing.T) {
	f := start(t)
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
	w.next()
	w.cancelWatch(99)
	w.quiet()
}

func TestWatchWithANegativeStartRevisionIsCancelledOnCreation(t *testing.T) {
	f := start(t)
	f.requireVersion(3, 6, "the check of negative start revisions")
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a")), StartRevision: -2})
	resp := w.next()
	f.is("created", resp.Created, true)
	f.is("canceled", resp.Canceled, true)
	f.is("id", resp.WatchId, int64(-1))
	f.is("reason", resp.CancelReason, "etcdserver: mvcc: required revision has been compacted")
	f.is("compact revision", resp.CompactRevision, int64(0))
}

func TestWatchFromACompactedRevisionIsCreatedAndThenCancelled(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	last := f.put("a", "2")
	_, err := f.client.Compact(f.ctx, last)
	f.ok(err)
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a")), StartRevision: last - 1})
	first := w.next()
	f.is("created", first.Created, true)
	f.is("canceled at creation", first.Canceled, false)
	second := w.next()
	f.is("canceled", second.Canceled, true)
	f.is("id", second.WatchId, first.WatchId)
	f.is("compact revision", second.CompactRevision, last)
	f.is("reason", second.CancelReason, "")
}

func TestCompactedWatchKeepsItsIdUntilItsClientCancelsItToo(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	last := f.put("a", "2")
	_, err := f.client.Compact(f.ctx, last)
	f.ok(err)
	w := f.watchStream()
	watch := &pb.WatchCreateRequest{Key: []byte(f.key("a")), StartRevision: last - 1, WatchId: 1<<63 - 1}
	w.create(watch)
	f.is("id", w.next().WatchId, int64(1<<63-1))
	f.is("canceled by the compaction", w.next().Canceled, true)
	w.create(watch)
	f.is("id while it is taken", w.next().WatchId, int64(-1))
	w.cancelWatch(watch.WatchId)
	resp := w.next()
	f.is("id in the cancel response", resp.WatchId, watch.WatchId)
	f.is("canceled", resp.Canceled, true)
	w.create(watch)
	f.is("id when it is free", w.next().WatchId, watch.WatchId)
}

func TestCreatedResponsePrecedesTheEventsOfItsWatch(t *testing.T) {
	f := start(t)
	first := f.put("a", "1")
	w := f.watchStream()
	for range 20 {
		w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a")), StartRevision: first})
	}
	created := map[int64]bool{}
	for range 40 {
		resp := w.next()
		if resp.Created {
			created[resp.WatchId] = true
			f.is("created has no events", len(resp.Events), 0)
		} else if !created[resp.WatchId] {
			f.Fatalf("events of watch %d before its created response", resp.WatchId)
		}
	}
}

func TestCreatedResponseCarriesTheCurrentRevision(t *testing.T) {
	f := startAtOneMember(t)
	revision := f.put("a", "1")
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
	resp := w.next()
	f.is("revision", resp.Header.Revision, revision)
	if resp.Header.ClusterId == 0 || resp.Header.MemberId == 0 || resp.Header.RaftTerm == 0 {
		f.Fatalf("header has a zero field: %v", resp.Header)
	}
}

func TestRequestedProgressNotificationAppliesToTheWholeStream(t *testing.T) {
	f := start(t)
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
	w.next()
	revision := f.put("other", "1")
	f.eventually("a progress notification", 10*time.Second, func() bool {
		f.ok(w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}))
		select {
		case resp := <-w.inbox:
			f.is("id", resp.WatchId, int64(-1))
			f.is("events", len(resp.Events), 0)
			f.is("created", resp.Created, false)
			return resp.Header.Revision == revision
		case <-time.After(200 * time.Millisecond):
			return false
		}
	})
}

func TestProgressNotificationNeverOvertakesEvents(t *testing.T) {
	f := start(t)
	f.requireVersion(3, 5, "the ordering of progress notifications after events")
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.prefix), RangeEnd: []byte(prefixEnd(f.prefix))})
	w.next()
	const writes = 200
	written := make(chan struct{})
	go func() {
		defer close(written)
		for i := range writes {
			if _, err := f.client.Put(f.ctx, f.key("a"), fmt.Sprint(i)); err != nil {
				f.Errorf("put: %v", err)
				return
			}
			if i%10 == 0 {
				request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
				if err := w.stream.Send(request); err != nil {
					f.Errorf("progress request: %v", err)
				}
			}
		}
	}()
	progressRevision := int64(0)
	for seen := 0; seen < writes; {
		resp := w.next()
		if len(resp.Events) == 0 {
			progressRevision = max(progressRevision, resp.Header.Revision)
		}
		for _, event := range resp.Events {
			if event.Kv.ModRevision <= progressRevision {
				f.Fatalf("event of revision %d after progress %d", event.Kv.ModRevision, progressRevision)
			}
			seen++
		}
	}
	<-written // The last event may arrive before the response to its put.
}

func prefixEnd(prefix string) string {
	return prefix[:len(prefix)-1] + string(prefix[len(prefix)-1]+1)
}

// Deleting five 1 MiB values produces more than 5 MiB of events in one revision, because the watch requests PrevKv.
func TestLargeWatchResponseIsFragmentedOnlyIfRequested(t *testing.T) {
	f := start(t)
	value := strings.Repeat("x", 1<<20)
	for i := range 5 {
		f.put(fmt.Sprint(i), value)
	}
	request := &pb.WatchCreateRequest{Key: []byte(f.prefix), RangeEnd: []byte(prefixEnd(f.prefix)), PrevKv: true}
	whole := f.watchStream()
	whole.create(request)
	whole.next()
	w := f.watchStream()
	fragmented := proto.Clone(request).(*pb.WatchCreateRequest)
	fragmented.Fragment = true
	w.create(fragmented)
	w.next()
	revision := f.del("", clientv3.WithPrefix()).Header.Revision
	events := 0
	for last := false; !last; last = events == 5 {
		resp := w.next()
		events += len(resp.Events)
		f.is("revision", resp.Header.Revision, revision)
		f.is("is a fragment", resp.Fragment, events < 5)
		if size := proto.Size(resp); size > 2<<20+1<<20 {
			f.Fatalf("a fragment has %d bytes", size)
		}
	}
	resp := whole.next()
	f.is("events in the unfragmented response", len(resp.Events), 5)
	f.is("fragment flag when not requested", resp.Fragment, false)
}

func TestEmptyWatchRequestIsIgnored(t *testing.T) {
	f := start(t)
	w := f.watchStream()
	f.ok(w.stream.Send(&pb.WatchRequest{}))
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
	f.is("id", w.next().WatchId, int64(0))
}

func TestHalfClosedWatchStreamStillDelivers(t *testing.T) {
	f := start(t)
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
	w.next()
	f.ok(w.stream.CloseSend())
	f.put("a", "1")
	f.is("events", len(w.next().Events), 1)
}

func TestCancelledWatchCallEndsWithCanceled(t *testing.T) {
	f := start(t)
	w := f.watchStream()
	w.create(&pb.WatchCreateRequest{Key: []byte(f.key("a"))})
	w.next()
	w.cancel()
	select {
	case err := <-w.failed:
		f.is("code", status.Code(err), codes.Canceled)
	case <-time.After(5 * time.Second):
		f.Fatal("the stream stays open")
	}
}

func TestRequireLeaderHeaderIsAccepted(t *testing.T) {
	f := start(t)
	kv := f.rawKV()
	ctx := metadata.AppendToOutgoingContext(f.ctx, "hasleader", "true")
	_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte(f.key("a"))})
	f.ok(err)
}
