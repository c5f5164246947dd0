package conformance

import (
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/mirror"
	"go.etcd.io/etcd/client/v3/namespace"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/ordering"
	"go.uber.org/zap"
)

func TestNamespaceAddsThePrefixToRequestsAndStripsItFromResponses(t *testing.T) {
	f := start(t)
	kv := namespace.NewKV(f.client.KV, f.prefix)
	_, err := kv.Put(f.ctx, "a", "1")
	f.ok(err)
	f.is("outside", string(f.one("a").Value), "1")
	inside, err := kv.Get(f.ctx, "a", clientv3.WithPrefix())
	f.ok(err)
	f.is("inside", string(inside.Kvs[0].Key), "a")
	resp, err := kv.Txn(f.ctx).If(clientv3.Compare(clientv3.Version("a"), "=", 1)).
		Then(clientv3.OpPut("b", "2"), clientv3.OpGet("", clientv3.WithPrefix())).Commit()
	f.ok(err)
	f.is("txn", resp.Succeeded, true)
	f.is("txn range", values(resp.Responses[1].GetResponseRange().Kvs), "1 2")
	deleted, err := kv.Delete(f.ctx, "", clientv3.WithPrefix())
	f.ok(err)
	f.is("deleted", deleted.Deleted, int64(2))
}

func TestNamespaceStripsThePrefixFromWatchEventsAndLeaseKeys(t *testing.T) {
	f := start(t)
	watcher := namespace.NewWatcher(f.client.Watcher, f.prefix)
	defer watcher.Close()
	channel := watcher.Watch(f.ctx, "a", clientv3.WithCreatedNotify())
	f.next(channel)
	lease := f.lease(60)
	f.put("a", "1", clientv3.WithLease(lease))
	f.is("key", string(f.next(channel).Events[0].Kv.Key), "a")
	resp, err := namespace.NewLease(f.client.Lease, f.prefix).TimeToLive(f.ctx, lease, clientv3.WithAttachedKeys())
	f.ok(err)
	f.is("attached", string(resp.Keys[0]), "a")
}

func TestOrderingWrapperNeverSeesTheRevisionDecrease(t *testing.T) {
	f := startAtOneMember(t)
	violated := false
	kv := ordering.NewKV(f.client.KV, func(op clientv3.Op, resp clientv3.OpResponse, revision int64) error {
		violated = true
		return ordering.ErrNoGreaterRev
	})
	for range 20 {
		f.put("a", "1")
		_, err := kv.Get(f.ctx, f.key("a"), clientv3.WithSerializable())
		f.ok(err)
		_, err = kv.Txn(f.ctx).Then(clientv3.OpGet(f.key("a"))).Commit()
		f.ok(err)
	}
	f.is("violated", violated, false)
}

func TestLeasingCacheIsInvalidatedByAnotherClientsWrite(t *testing.T) {
	f := start(t)
	first, closeFirst, err := leasing.NewKV(f.client, f.key("lease/"))
	f.ok(err)
	defer closeFirst()
	second, closeSecond, err := leasing.NewKV(f.secondClient(), f.key("lease/"))
	f.ok(err)
	defer closeSecond()
	_, err = first.Put(f.ctx, f.key("a"), "1")
	f.ok(err)
	for range 3 {
		resp, err := first.Get(f.ctx, f.key("a"))
		f.ok(err)
		f.is("cached", values(resp.Kvs), "1")
	}
	_, err = second.Put(f.ctx, f.key("a"), "2")
	f.ok(err)
	resp, err := first.Get(f.ctx, f.key("a"))
	f.ok(err)
	f.is("after another's write", values(resp.Kvs), "2")
}

func TestMirrorCopiesTheBaseAndFollowsUpdates(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	f.put("b", "2")
	syncer := mirror.NewSyncer(f.client, f.prefix, 0)
	base, failures := syncer.SyncBase(f.ctx)
	var keys []string
	for resp := range base {
		for _, kv := range resp.Kvs {
			keys = append(keys, strings.TrimPrefix(string(kv.Key), f.prefix))
		}
	}
	for err := range failures {
		f.ok(err)
	}
	f.is("base", strings.Join(keys, " "), "a b")
	updates := syncer.SyncUpdates(f.ctx)
	f.put("c", "3")
	f.is("update", f.events(updates, 1), "PUT c=3")
}

func TestKubernetesClientListsAndPutsOptimistically(t *testing.T) {
	f := start(t)
	client, err := kubernetes.New(clientv3.Config{Endpoints: []string{f.endpoint}, Logger: zap.NewNop()})
	f.ok(err)
	defer client.Close()
	created, err := client.Kubernetes.OptimisticPut(f.ctx, f.key("pods/a"), []byte("1"), 0, kubernetes.PutOptions{})
	f.ok(err)
	f.is("created", created.Succeeded, true)
	stale, err := client.Kubernetes.OptimisticPut(f.ctx, f.key("pods/a"), []byte("2"), 0, kubernetes.PutOptions{GetOnFailure: true})
	f.ok(err)
	f.is("stale", stale.Succeeded, false)
	f.is("what is there", string(stale.KV.Value), "1")
	updated, err := client.Kubernetes.OptimisticPut(f.ctx, f.key("pods/a"), []byte("2"), created.Revision, kubernetes.PutOptions{})
	f.ok(err)
	f.is("updated", updated.Succeeded, true)
	f.put("pods/b", "1")
	f.put("pods/c", "1")
	page, err := client.Kubernetes.List(f.ctx, f.key("pods/"), kubernetes.ListOptions{Limit: 2})
	f.ok(err)
	f.is("page", f.names(page.Kvs), "pods/a pods/b")
	f.is("count", page.Count, int64(3))
	rest, err := client.Kubernetes.List(f.ctx, f.key("pods/"), kubernetes.ListOptions{
		Limit: 2, Revision: page.Revision, Continue: string(page.Kvs[1].Key) + "\x00",
	})
	f.ok(err)
	f.is("rest", f.names(rest.Kvs), "pods/c")
	count, err := client.Kubernetes.Count(f.ctx, f.key("pods/"), kubernetes.CountOptions{})
	f.ok(err)
	f.is("count of all", count, int64(3))
	deleted, err := client.Kubernetes.OptimisticDelete(f.ctx, f.key("pods/a"), updated.Revision, kubernetes.DeleteOptions{})
	f.ok(err)
	f.is("deleted", deleted.Succeeded, true)
	one, err := client.Kubernetes.Get(f.ctx, f.key("pods/b"), kubernetes.GetOptions{})
	f.ok(err)
	f.is("get", string(one.KV.Value), "1")
}

func TestEndpointsAreRegisteredListedAndWatched(t *testing.T) {
	f := start(t)
	manager, err := endpoints.NewManager(f.client, strings.TrimSuffix(f.prefix, "/"))
	f.ok(err)
	updates, err := manager.NewWatchChannel(f.ctx)
	f.ok(err)
	f.ok(manager.AddEndpoint(f.ctx, f.key("one"), endpoints.Endpoint{Addr: "10.0.0.1:80"}))
	select {
	case update := <-updates:
		f.is("address", update[0].Endpoint.Addr, "10.0.0.1:80")
	case <-time.After(5 * time.Second):
		f.Fatal("the endpoint was not announced")
	}
	// List uses a serializable read, which may be stale if there are several endpoints.
	isListed := func(count int) func() bool {
		return func() bool {
			listed, err := manager.List(f.ctx)
			f.ok(err)
			return len(listed) == count
		}
	}
	f.eventually("one is listed", 5*time.Second, isListed(1))
	f.ok(manager.DeleteEndpoint(f.ctx, f.key("one")))
	f.eventually("none is listed after the deletion", 5*time.Second, isListed(0))
}

func TestQueueDequeuesItemsInOrder(t *testing.T) {
	f := start(t)
	queue := recipe.NewQueue(f.client, f.key("queue"))
	for _, item := range []string{"1", "2", "3"} {
		f.ok(queue.Enqueue(item))
	}
	for _, want := range []string{"1", "2", "3"} {
		got, err := queue.Dequeue()
		f.ok(err)
		f.is("item", got, want)
	}
	waited := make(chan string, 1)
	go func() {
		item, _ := queue.Dequeue()
		waited <- item
	}()
	time.Sleep(100 * time.Millisecond)
	f.ok(recipe.NewQueue(f.secondClient(), f.key("queue")).Enqueue("late"))
	f.is("waited for", <-waited, "late")
}

func TestPriorityQueueDequeuesTheLowestPriorityNumberFirst(t *testing.T) {
	f := start(t)
	queue := recipe.NewPriorityQueue(f.client, f.key("queue"))
	f.ok(queue.Enqueue("low", 9))
	f.ok(queue.Enqueue("high", 1))
	first, err := queue.Dequeue()
	f.ok(err)
	f.is("first", first, "high")
	second, err := queue.Dequeue()
	f.ok(err)
	f.is("second", second, "low")
}

func TestBarrierBlocksUntilReleased(t *testing.T) {
	f := start(t)
	barrier := recipe.NewBarrier(f.client, f.key("barrier"))
	f.ok(barrier.Hold())
	passed := make(chan error, 1)
	go func() { passed <- recipe.NewBarrier(f.secondClient(), f.key("barrier")).Wait() }()
	select {
	case err := <-passed:
		f.Fatalf("passed a held barrier: %v", err)
	case <-time.After(200 * time.Millisecond):
	}
	f.ok(barrier.Release())
	f.ok(<-passed)
}

func TestRWMutexAllowsConcurrentReadersAndBlocksAWriter(t *testing.T) {
	f := start(t)
	first := recipe.NewRWMutex(f.session(), f.key("rw"))
	second := recipe.NewRWMutex(f.session(), f.key("rw"))
	writer := recipe.NewRWMutex(f.session(), f.key("rw"))
	f.ok(first.RLock())
	f.ok(second.RLock())
	written := make(chan error, 1)
	go func() { written <- writer.Lock() }()
	select {
	case err := <-written:
		f.Fatalf("acquired the write lock while readers held the lock: %v", err)
	case <-time.After(200 * time.Millisecond):
	}
	f.ok(first.RUnlock())
	f.ok(second.RUnlock())
	f.ok(<-written)
	f.ok(writer.Unlock())
}

func TestDoubleBarrierWaitsForAll(t *testing.T) {
	f := start(t)
	const parties = 3
	entered := make(chan error, parties)
	for range parties {
		barrier := recipe.NewDoubleBarrier(f.session(), f.key("double"), parties)
		go func() {
			if err := barrier.Enter(); err != nil {
				entered <- err
				return
			}
			entered <- barrier.Leave()
		}()
	}
	for range parties {
		f.ok(<-entered)
	}
}

func TestWaitEventsFindsAnEventAfterARevision(t *testing.T) {
	f := start(t)
	revision := f.put("a", "1")
	f.del("a")
	event, err := recipe.WaitEvents(f.client, f.key("a"), revision, []mvccpb.Event_EventType{mvccpb.Event_DELETE})
	f.ok(err)
	f.is("event", f.describe(event), "DELETE a")
}

func TestSessionWithAGivenLeaseUsesIt(t *testing.T) {
	f := start(t)
	lease := f.lease(30)
	session := f.session(concurrency.WithLease(lease))
	f.is("lease", session.Lease(), lease)
	f.ok(session.Close())
	_, err := f.client.Revoke(f.ctx, lease)
	f.fails(err, rpctypes.ErrLeaseNotFound)
}
