package conformance

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// nextRevision returns the start revision for a watch that should see only future writes. With several endpoints the
// revision must be explicit, because the member that serves the watch may lag behind the others.
func (f *fixture) nextRevision() int64 {
	f.Helper()
	return f.get("now").Header.Revision + 1
}

// watch opens a watch and returns once the server has created it, so that later writes must reach it.
func (f *fixture) watch(name string, opts ...clientv3.OpOption) clientv3.WatchChan {
	f.Helper()
	if len(serverEndpoints()) > 1 {
		opts = append([]clientv3.OpOption{clientv3.WithRev(f.nextRevision())}, opts...)
	}
	channel := f.client.Watch(f.ctx, f.key(name), append(opts, clientv3.WithCreatedNotify())...)
	created := f.next(channel)
	if !created.Created {
		f.Fatalf("the first watch response does not have Created set: %+v", created)
	}
	return channel
}

func (f *fixture) next(channel clientv3.WatchChan) clientv3.WatchResponse {
	f.Helper()
	select {
	case resp, open := <-channel:
		if !open {
			f.Fatal("the watch channel closed")
		}
		return resp
	case <-time.After(10 * time.Second):
		f.Fatal("no response on the watch for 10 s")
	}
	return clientv3.WatchResponse{}
}

// events collects the next `count` events as "PUT a=1" and "DELETE a".
func (f *fixture) events(channel clientv3.WatchChan, count int) string {
	f.Helper()
	var seen []string
	for len(seen) < count {
		resp := f.next(channel)
		f.ok(resp.Err())
		for _, event := range resp.Events {
			seen = append(seen, f.describe(event))
		}
	}
	return strings.Join(seen, ", ")
}

func (f *fixture) describe(event *clientv3.Event) string {
	name := strings.TrimPrefix(string(event.Kv.Key), f.prefix)
	if event.Type == clientv3.EventTypeDelete {
		return "DELETE " + name
	}
	return fmt.Sprintf("PUT %s=%s", name, event.Kv.Value)
}

// quiet asserts that the watch stays open and delivers nothing for 300 ms.
func (f *fixture) quiet(channel clientv3.WatchChan) {
	f.Helper()
	select {
	case resp, open := <-channel:
		if open {
			f.Fatalf("unexpected response on a watch that should be idle: %+v", resp)
		}
		f.Fatal("the idle watch closed")
	case <-time.After(300 * time.Millisecond):
	}
}

func TestWatchSeesPutsAndDeletesInOrder(t *testing.T) {
	f := start(t)
	channel := f.watch("a")
	f.put("a", "1")
	f.put("a", "2")
	f.del("a")
	f.put("a", "3")
	f.is("events", f.events(channel, 4), "PUT a=1, PUT a=2, DELETE a, PUT a=3")
}

func TestWatchEventsCarryTheWholeKeyValue(t *testing.T) {
	f := start(t)
	channel := f.watch("a")
	created := f.put("a", "1")
	modified := f.put("a", "2")
	deleted := f.del("a").Header.Revision
	first := f.next(channel).Events[0]
	f.is("is create", first.IsCreate(), true)
	second := f.next(channel).Events[0]
	f.is("is modify", second.IsModify(), true)
	f.is("create revision", second.Kv.CreateRevision, created)
	f.is("mod revision", second.Kv.ModRevision, modified)
	f.is("version", second.Kv.Version, int64(2))
	third := f.next(channel).Events[0]
	f.is("deletion revision", third.Kv.ModRevision, deleted)
	f.is("deletion create revision", third.Kv.CreateRevision, int64(0))
	f.is("deletion version", third.Kv.Version, int64(0))
	f.is("deletion value", len(third.Kv.Value), 0)
}

func TestWatchOfAKeyIgnoresLongerKeysWithThatPrefix(t *testing.T) {
	f := start(t)
	channel := f.watch("a")
	f.put("aa", "1")
	f.put("a", "1")
	f.is("events", f.events(channel, 1), "PUT a=1")
}

func TestWatchOfAPrefixSeesItsKeysOnly(t *testing.T) {
	f := start(t)
	channel := f.watch("p/", clientv3.WithPrefix())
	f.put("p", "0")
	f.put("p/b", "1")
	f.put("p0", "0")
	f.put("p/a", "2")
	f.is("events", f.events(channel, 2), "PUT p/b=1, PUT p/a=2")
}

func TestWatchOfARangeExcludesTheRangeEnd(t *testing.T) {
	f := start(t)
	channel := f.watch("b", clientv3.WithRange(f.key("d")))
	for _, name := range []string{"a", "b", "c", "d"} {
		f.put(name, "1")
	}
	f.put("b", "2")
	f.is("events", f.events(channel, 3), "PUT b=1, PUT c=1, PUT b=2")
}

func TestWatchFromAnEarlierRevisionReplaysHistoryThenDeliversNewEvents(t *testing.T) {
	f := start(t)
	first := f.put("a", "1")
	f.put("other", "x")
	f.del("a")
	f.put("a", "2")
	channel := f.watch("a", clientv3.WithRev(first))
	f.is("history", f.events(channel, 3), "PUT a=1, DELETE a, PUT a=2")
	f.put("a", "3")
	f.is("present", f.events(channel, 1), "PUT a=3")
}

func TestWatchFromAFutureRevisionWaitsForIt(t *testing.T) {
	f := start(t)
	now := f.put("a", "0")
	channel := f.watch("a", clientv3.WithRev(now+3))
	f.put("a", "1")
	f.put("a", "2")
	f.quiet(channel)
	f.put("a", "3")
	f.is("events", f.events(channel, 1), "PUT a=3")
}

func TestWatchWithPrevKVDeliversThePreviousValue(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	channel := f.watch("", clientv3.WithPrefix(), clientv3.WithPrevKV())
	f.put("a", "2")
	f.del("a")
	f.put("b", "1")
	second := f.next(channel).Events[0]
	f.is("previous of the change", string(second.PrevKv.Value), "1")
	third := f.next(channel).Events[0]
	f.is("previous of the deletion", string(third.PrevKv.Value), "2")
	f.is("previous version", third.PrevKv.Version, int64(2))
	if created := f.next(channel).Events[0]; created.PrevKv != nil {
		f.Fatalf("a creation has a previous value: %v", created.PrevKv)
	}
}

func TestWatchWithPrevKVDeliversPreviousValuesForReplayedEvents(t *testing.T) {
	f := start(t)
	first := f.put("a", "1")
	f.put("a", "2")
	f.del("a")
	channel := f.watch("a", clientv3.WithRev(first), clientv3.WithPrevKV())
	var previous []string
	for len(previous) < 3 {
		for _, event := range f.next(channel).Events {
			value := "-"
			if event.PrevKv != nil {
				value = string(event.PrevKv.Value)
			}
			previous = append(previous, value)
		}
	}
	f.is("previous", strings.Join(previous, " "), "- 1 2")
}

func TestWatchWithoutPrevKVOmitsThePreviousValue(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	channel := f.watch("a")
	f.put("a", "2")
	if event := f.next(channel).Events[0]; event.PrevKv != nil {
		f.Fatal("the previous value was returned although it was not requested")
	}
}

func TestWatchWithPutFilterDeliversOnlyDeletes(t *testing.T) {
	f := start(t)
	channel := f.watch("a", clientv3.WithFilterPut())
	f.put("a", "1")
	f.del("a")
	f.put("a", "2")
	f.del("a")
	f.is("events", f.events(channel, 2), "DELETE a, DELETE a")
}

func TestWatchWithDeleteFilterDeliversOnlyPuts(t *testing.T) {
	f := start(t)
	first := f.put("a", "1")
	f.del("a")
	f.put("a", "2")
	channel := f.watch("a", clientv3.WithFilterDelete(), clientv3.WithRev(first))
	f.del("a")
	f.put("a", "3")
	f.is("events", f.events(channel, 3), "PUT a=1, PUT a=2, PUT a=3")
}

func TestWatchWithBothFiltersSendsNothing(t *testing.T) {
	f := start(t)
	channel := f.watch("a", clientv3.WithFilterDelete(), clientv3.WithFilterPut())
	f.put("a", "1")
	f.del("a")
	f.quiet(channel)
}

func TestEventsOfATxnArriveInOneResponse(t *testing.T) {
	f := start(t)
	f.put("b", "0")
	channel := f.watch("", clientv3.WithPrefix())
	resp, err := f.client.Txn(f.ctx).Then(
		clientv3.OpPut(f.key("c"), "1"), clientv3.OpDelete(f.key("b")), clientv3.OpPut(f.key("a"), "1"),
	).Commit()
	f.ok(err)
	response := f.next(channel)
	f.is("events", len(response.Events), 3)
	f.is("first", f.describe(response.Events[0]), "PUT c=1")
	f.is("second", f.describe(response.Events[1]), "DELETE b")
	f.is("third", f.describe(response.Events[2]), "PUT a=1")
	for _, event := range response.Events {
		f.is("revision", event.Kv.ModRevision, resp.Header.Revision)
	}
	f.is("header", response.Header.Revision, resp.Header.Revision)
}

func TestDeletedRangeSendsItsEventsInKeyOrder(t *testing.T) {
	f := start(t)
	for _, name := range []string{"c", "a", "b"} {
		f.put(name, "1")
	}
	channel := f.watch("", clientv3.WithPrefix())
	f.del("", clientv3.WithPrefix())
	f.is("events", f.events(channel, 3), "DELETE a, DELETE b, DELETE c")
}

func TestWatchersOfOneClientEachReceiveTheirOwnEvents(t *testing.T) {
	f := start(t)
	first, second, all := f.watch("a"), f.watch("b"), f.watch("", clientv3.WithPrefix())
	again := f.watch("a")
	f.put("a", "1")
	f.put("b", "2")
	f.is("first", f.events(first, 1), "PUT a=1")
	f.is("again", f.events(again, 1), "PUT a=1")
	f.is("second", f.events(second, 1), "PUT b=2")
	f.is("all", f.events(all, 2), "PUT a=1, PUT b=2")
}

func TestCancellingAWatchDoesNotAffectOtherWatches(t *testing.T) {
	f := start(t)
	ctx, cancel := context.WithCancel(f.ctx)
	gone := f.client.Watch(ctx, f.key("a"), clientv3.WithCreatedNotify())
	f.next(gone)
	stays := f.watch("a")
	cancel()
	select {
	case _, open := <-gone:
		f.is("open", open, false)
	case <-time.After(5 * time.Second):
		f.Fatal("the cancelled watch stays open")
	}
	f.put("a", "1")
	f.is("events", f.events(stays, 1), "PUT a=1")
}

func TestWatcherMissesNothingAndSeesNothingTwiceUnderLoad(t *testing.T) {
	f := start(t)
	const writers, writes = 8, 100
	channel := f.watch("", clientv3.WithPrefix())
	var group sync.WaitGroup
	for w := range writers {
		group.Add(1)
		go func() {
			defer group.Done()
			for i := range writes {
				if _, err := f.client.Put(f.ctx, f.key(fmt.Sprintf("w%d", w)), fmt.Sprint(i)); err != nil {
					f.Errorf("put: %v", err)
					return
				}
			}
		}()
	}
	next := make(map[string]int)
	last, seen := int64(0), 0
	for seen < writers*writes {
		resp := f.next(channel)
		f.ok(resp.Err())
		for _, event := range resp.Events {
			if event.Kv.ModRevision <= last {
				f.Fatalf("revision %d after %d", event.Kv.ModRevision, last)
			}
			last = event.Kv.ModRevision
			f.is("value", string(event.Kv.Value), fmt.Sprint(next[string(event.Kv.Key)]))
			next[string(event.Kv.Key)]++
			seen++
		}
	}
	group.Wait() // The last event may arrive before the response to its put.
}

func TestWatchFromHistoryAndALiveWatchSeeTheSameEvents(t *testing.T) {
	f := start(t)
	live := f.watch("", clientv3.WithPrefix())
	first := f.put("k0", "0")
	for i := 1; i < 1500; i++ {
		if i%3 == 0 {
			f.del(fmt.Sprintf("k%d", i-1))
		} else {
			f.put(fmt.Sprintf("k%d", i), fmt.Sprint(i))
		}
	}
	history := f.watch("", clientv3.WithPrefix(), clientv3.WithRev(first))
	if f.events(live, 1500) != f.events(history, 1500) {
		f.Fatal("the two watches differ")
	}
}

func TestProgressRequestReturnsTheCurrentRevision(t *testing.T) {
	f := start(t)
	channel := f.watch("a")
	revision := f.put("other", "1")
	// A server may drop the request while the watcher is not synced yet, so the test repeats it.
	f.eventually("a progress notification", 10*time.Second, func() bool {
		f.ok(f.client.RequestProgress(f.ctx))
		select {
		case resp := <-channel:
			return resp.IsProgressNotify() && resp.Header.Revision >= revision
		case <-time.After(200 * time.Millisecond):
			return false
		}
	})
}

func TestLeaseExpiryProducesDeleteEventsInOneRevision(t *testing.T) {
	f := start(t)
	lease := f.lease(2)
	f.put("b", "1", clientv3.WithLease(lease))
	last := f.put("a", "1", clientv3.WithLease(lease))
	// The start revision is explicit, because the member that serves the watch may not have applied the put yet.
	channel := f.watch("", clientv3.WithPrefix(), clientv3.WithRev(last+1))
	resp := f.next(channel)
	f.is("events", len(resp.Events), 2)
	f.is("first", f.describe(resp.Events[0]), "DELETE a")
	f.is("second", f.describe(resp.Events[1]), "DELETE b")
	f.is("one revision", resp.Events[0].Kv.ModRevision, resp.Events[1].Kv.ModRevision)
}

func TestWatchOfACompactedRevisionIsCancelledWithTheCompactRevision(t *testing.T) {
	f := startAtOneMember(t)
	first := f.put("a", "1")
	f.put("a", "2")
	last := f.put("a", "3")
	_, err := f.client.Compact(f.ctx, last)
	f.ok(err)
	channel := f.client.Watch(f.ctx, f.key("a"), clientv3.WithRev(first))
	resp := f.next(channel)
	f.fails(resp.Err(), rpctypes.ErrCompacted)
	f.is("canceled", resp.Canceled, true)
	f.is("compact revision", resp.CompactRevision, last)
	fine := f.watch("a", clientv3.WithRev(last))
	f.is("at the compact revision", f.events(fine, 1), "PUT a=3")
}

func TestWatchWithRequireLeaderWorksWhileThereIsALeader(t *testing.T) {
	f := start(t)
	channel := f.client.Watch(clientv3.WithRequireLeader(f.ctx), f.key("a"), clientv3.WithCreatedNotify())
	f.next(channel)
	f.put("a", "1")
	f.is("events", f.events(channel, 1), "PUT a=1")
}
