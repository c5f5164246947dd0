package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// The kubernetes workload imitates the requests of Kubernetes API servers. It runs a fixed number of rounds, not a fixed
// time, so every server receives the same requests and CPU times are comparable. A wrong response fails the run.
const (
	resources          = 2
	objectsPerResource = 2500
	objects            = resources * objectsPerResource
	// watchersPerResource stands for three API servers, each of which watches every resource.
	watchersPerResource = 3
	pageSize            = 500
	// updatesPerRound is the number of updates that run concurrently with one paged list of a resource.
	updatesPerRound     = 500
	updatesPerGet       = 4
	roundsPerCompaction = 2
	// roundsPerSecond converts --seconds and --warmup to rounds.
	roundsPerSecond = 4
	objectBytesMax  = 50_000
	// roundTimeout fails the run if a response or an event never arrives.
	roundTimeout = 2 * time.Minute
	// backgroundTime extends the period in which server CPU is counted, to include deferred writes.
	backgroundTime = 250 * time.Millisecond
	pollInterval   = 500 * time.Microsecond
)

// keepsHistory is set by --keep-history.
var keepsHistory bool

func resourceRange(resource int) (from, to []byte) {
	return fmt.Appendf(nil, "/registry/resource-%d/", resource), fmt.Appendf(nil, "/registry/resource-%d0", resource)
}

func objectKey(object int) []byte {
	return fmt.Appendf(nil, "/registry/resource-%d/namespace-%02d/object-%06d", object/objectsPerResource, object%50, object)
}

// objectBytes returns the size of an object's value: 2 to 5 KB for 80 % of the objects, 5 to 20 KB for 18 %, and 20 to
// 50 KB for 2 %.
func objectBytes(object int) int {
	between := func(low, high int) int { return low + scatter(object, 1, high-low+1) }
	switch percentile := scatter(object, 2, 100); {
	case percentile < 80:
		return between(2_000, 5_000)
	case percentile < 98:
		return between(5_000, 20_000)
	default:
		return between(20_000, objectBytesMax)
	}
}

// apiServers holds the state of the simulated API servers.
type apiServers struct {
	clients     int
	connections []*grpc.ClientConn
	// text is random data from which all values are cut.
	text []byte
	// revisions[object] is the object's mod revision. Only the client that owns the object accesses it during a round.
	revisions [objects]int64
	// updates counts the completed updates of each resource, and events the events that each of its watchers has received.
	updates [resources]atomic.Int64
	events  [resources][watchersPerResource]atomic.Int64
	// latencies holds each client's update latencies.
	latencies [][]int64
}

// kubernetes runs the workload. The result counts updates, and its latencies are those of the updates.
func kubernetes(s settings, connections []*grpc.ClientConn) (result, error) {
	if s.clients > updatesPerRound {
		return result{}, fmt.Errorf("the kubernetes workload supports at most %d clients", updatesPerRound)
	}
	ctx, fail := context.WithCancelCause(context.Background())
	defer fail(nil)
	a := &apiServers{clients: s.clients, connections: connections, text: valueOf(1 << 22), latencies: make([][]int64, s.clients)}
	if err := a.load(ctx); err != nil {
		return result{}, err
	}
	if err := a.watchAll(ctx, fail); err != nil {
		return result{}, err
	}
	roundsIn := func(seconds float64) int {
		return roundsPerCompaction * int(math.Ceil(seconds*roundsPerSecond/roundsPerCompaction))
	}
	first := roundsIn(s.warmup)
	end := first + roundsIn(s.seconds)
	var measured period
	for round := range end {
		if round == first {
			clear(a.latencies)
			measured.begin()
		}
		if err := a.runRound(ctx, fail, round, round != first && round != 0 && round%roundsPerCompaction == 0); err != nil {
			return result{}, err
		}
		if round == end-1 {
			measured.stopClock()
		}
		// The warm-up and the run each end with a physical compaction, so that the CPU time of a run includes the removal
		// of exactly its own history, however long a server defers that work.
		if (round == first-1 || round == end-1) && !keepsHistory {
			if err := compact(ctx, connections[0], true); err != nil {
				return result{}, err
			}
		}
	}
	time.Sleep(backgroundTime)
	measured.announceEnd()
	if !a.hasAllEvents() {
		fail(errors.New("a watcher received more events than there were updates"))
	}
	return measured.result(s, a.latencies), context.Cause(ctx)
}

// load reads the revisions of the objects, and creates the objects that an earlier run has not left behind.
func (a *apiServers) load(ctx context.Context) error {
	return inParallel(objects, a.clients, func(object int) error {
		connection := a.connections[object%len(a.connections)]
		var found page
		if err := invoke(ctx, connection, rangeMethod, &pb.RangeRequest{Key: objectKey(object), KeysOnly: true}, &found); err != nil {
			return err
		}
		if len(found.records) == 0 {
			return a.compareAndSwap(ctx, connection, object, 0)
		}
		a.revisions[object] = found.records[0].modRevision
		return nil
	})
}

// runRound runs the updates, the list and the compaction of one round concurrently, and then waits for all events.
func (a *apiServers) runRound(ctx context.Context, fail context.CancelCauseFunc, round int, hasCompaction bool) error {
	timeout := time.AfterFunc(roundTimeout, func() { fail(fmt.Errorf("round %d did not finish within %s", round, roundTimeout)) })
	defer timeout.Stop()
	var group sync.WaitGroup
	start := func(work func() error) {
		group.Go(func() {
			if err := work(); err != nil {
				fail(err)
			}
		})
	}
	// All watchers have passed this revision, and this round's list cannot read an older one.
	compaction := &pb.CompactionRequest{Revision: a.newestRevision()}
	if hasCompaction && !keepsHistory {
		start(func() error { return invoke(ctx, a.connections[0], compactMethod, compaction, discard{}) })
	}
	var completed atomic.Int64
	start(func() error { return a.list(ctx, round%resources, &completed) })
	for client := range a.clients {
		start(func() error {
			for update := client; update < updatesPerRound; update += a.clients {
				if err := a.update(ctx, client, round*updatesPerRound+update); err != nil {
					return err
				}
				completed.Add(1)
			}
			return nil
		})
	}
	group.Wait()
	return waitUntil(ctx, a.hasAllEvents)
}

func (a *apiServers) newestRevision() (newest int64) {
	for _, revision := range a.revisions {
		newest = max(newest, revision)
	}
	return newest
}

// update replaces one of the client's objects, and sometimes reads it first. Clients own disjoint objects, because
// conflicts would make the amount of work depend on timing.
func (a *apiServers) update(ctx context.Context, client, serial int) error {
	connection := a.connections[client%len(a.connections)]
	object := client + a.clients*scatter(client, serial, objects/a.clients)
	if serial%updatesPerGet == 0 {
		var found page
		if err := invoke(ctx, connection, rangeMethod, &pb.RangeRequest{Key: objectKey(object)}, &found); err != nil {
			return err
		}
		if len(found.records) != 1 || found.records[0] != (record{a.revisions[object], objectBytes(object)}) {
			return fmt.Errorf("a get of %s did not return its last update", objectKey(object))
		}
	}
	begin := time.Now()
	if err := a.compareAndSwap(ctx, connection, object, serial); err != nil {
		return err
	}
	a.latencies[client] = append(a.latencies[client], time.Since(begin).Microseconds())
	a.updates[object/objectsPerResource].Add(1)
	return nil
}

func (a *apiServers) compareAndSwap(ctx context.Context, connection *grpc.ClientConn, object, serial int) error {
	key := objectKey(object)
	value := a.text[scatter(object, serial, len(a.text)-objectBytesMax):][:objectBytes(object)]
	txn := &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: a.revisions[object]}}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
	}
	var response pb.TxnResponse
	if err := invoke(ctx, connection, "/etcdserverpb.KV/Txn", txn, decoded{&response}); err != nil {
		return err
	}
	if !response.Succeeded {
		return fmt.Errorf("the comparison of %s with revision %d failed", key, a.revisions[object])
	}
	a.revisions[object] = response.Header.Revision
	return nil
}

// list reads a resource in pages, all at the revision of the first page. Each page waits for its share of the round's
// updates, so that a fast server cannot finish the list before the store has changed.
func (a *apiServers) list(ctx context.Context, resource int, completed *atomic.Int64) error {
	from, to := resourceRange(resource)
	request := &pb.RangeRequest{Key: from, RangeEnd: to, Limit: pageSize}
	for read := 0; read < objectsPerResource; read += pageSize {
		due := int64(updatesPerRound * read / objectsPerResource)
		if err := waitUntil(ctx, func() bool { return completed.Load() >= due }); err != nil {
			return err
		}
		var got page
		if err := invoke(ctx, a.connections[0], rangeMethod, request, &got); err != nil {
			return err
		}
		if read == 0 {
			request.Revision = got.revision
		}
		remaining := objectsPerResource - read
		if len(got.records) != pageSize || got.count != remaining || got.more != (remaining > pageSize) {
			return fmt.Errorf("a page has %d of %d keys (more: %t), expected %d of %d", len(got.records), got.count, got.more, pageSize, remaining)
		}
		for _, each := range got.records {
			if each.modRevision > request.Revision || each.valueBytes == 0 {
				return fmt.Errorf("a page at revision %d has a value of %d bytes from revision %d", request.Revision, each.valueBytes, each.modRevision)
			}
		}
		request.Key = append(got.lastKey, 0)
	}
	return nil
}

// watchAll opens the prefix watches. Each event must be newer than the last one and carry the previous value.
func (a *apiServers) watchAll(ctx context.Context, fail context.CancelCauseFunc) error {
	for resource := range resources {
		from, to := resourceRange(resource)
		for watcher := range watchersPerResource {
			create := &pb.WatchCreateRequest{Key: from, RangeEnd: to, PrevKv: true}
			stream, err := openWatch(ctx, a.connections[watcher%len(a.connections)], create)
			if err != nil {
				return err
			}
			var newest int64
			check := eventVisitor(func(current, previous record) {
				if current.modRevision <= newest || current.valueBytes == 0 || previous.valueBytes != current.valueBytes {
					fail(fmt.Errorf("the event of revision %d is out of order, or lacks its value or previous value", current.modRevision))
				}
				newest = current.modRevision
				a.events[resource][watcher].Add(1)
			})
			go func() {
				for {
					if err := stream.RecvMsg(check); err != nil {
						fail(err)
						return
					}
				}
			}()
		}
	}
	return nil
}

// hasAllEvents reports whether every watcher has received exactly one event for each update of its resource.
func (a *apiServers) hasAllEvents() bool {
	for resource := range resources {
		for watcher := range watchersPerResource {
			if a.events[resource][watcher].Load() != a.updates[resource].Load() {
				return false
			}
		}
	}
	return true
}

// waitUntil polls a condition until it holds or the context is cancelled.
func waitUntil(ctx context.Context, condition func() bool) error {
	for ctx.Err() == nil && !condition() {
		time.Sleep(pollInterval)
	}
	return context.Cause(ctx)
}
