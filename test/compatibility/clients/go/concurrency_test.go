package conformance

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func (f *fixture) session(opts ...concurrency.SessionOption) *concurrency.Session {
	f.Helper()
	session, err := concurrency.NewSession(f.client, append([]concurrency.SessionOption{concurrency.WithTTL(10)}, opts...)...)
	f.ok(err)
	f.Cleanup(func() { _ = session.Close() })
	return session
}

func TestMutexHasOneHolderAtATime(t *testing.T) {
	f := start(t)
	const clients, rounds = 5, 6
	inside, total := 0, 0
	var group sync.WaitGroup
	for range clients {
		session := f.session()
		group.Add(1)
		go func() {
			defer group.Done()
			for range rounds {
				mutex := concurrency.NewMutex(session, f.key("lock"))
				if err := mutex.Lock(f.ctx); err != nil {
					f.Errorf("lock: %v", err)
					return
				}
				// These counters are deliberately unsynchronised. Only the distributed lock prevents a race.
				inside++
				if inside != 1 {
					f.Errorf("%d holders", inside)
				}
				total++
				inside--
				if err := mutex.Unlock(f.ctx); err != nil {
					f.Errorf("unlock: %v", err)
					return
				}
			}
		}()
	}
	group.Wait()
	f.is("total", total, clients*rounds)
}

func TestTryLockFailsIfTheMutexIsHeld(t *testing.T) {
	f := start(t)
	holder := concurrency.NewMutex(f.session(), f.key("lock"))
	other := concurrency.NewMutex(f.session(), f.key("lock"))
	f.ok(holder.TryLock(f.ctx))
	f.fails(other.TryLock(f.ctx), concurrency.ErrLocked)
	f.ok(holder.Unlock(f.ctx))
	f.ok(other.TryLock(f.ctx))
	f.ok(other.Unlock(f.ctx))
}

func TestMutexIsOwnerGuardsATxn(t *testing.T) {
	f := start(t)
	mutex := concurrency.NewMutex(f.session(), f.key("lock"))
	f.ok(mutex.Lock(f.ctx))
	resp, err := f.client.Txn(f.ctx).If(mutex.IsOwner()).Then(clientv3.OpPut(f.key("a"), "1")).Commit()
	f.ok(err)
	f.is("as the owner", resp.Succeeded, true)
	owner := mutex.IsOwner()
	f.ok(mutex.Unlock(f.ctx))
	resp, err = f.client.Txn(f.ctx).If(owner).Then(clientv3.OpPut(f.key("a"), "2")).Commit()
	f.ok(err)
	f.is("after unlock", resp.Succeeded, false)
}

func TestLockStopsWaitingWhenItsContextExpires(t *testing.T) {
	f := start(t)
	holder := concurrency.NewMutex(f.session(), f.key("lock"))
	f.ok(holder.Lock(f.ctx))
	ctx, cancel := context.WithTimeout(f.ctx, 300*time.Millisecond)
	defer cancel()
	waiter := concurrency.NewMutex(f.session(), f.key("lock"))
	f.fails(waiter.Lock(ctx), context.DeadlineExceeded)
	f.is("waiting keys", f.get("lock/", clientv3.WithPrefix(), clientv3.WithCountOnly()).Count, int64(1))
	f.ok(holder.Unlock(f.ctx))
}

func TestClosedSessionReleasesItsLock(t *testing.T) {
	f := start(t)
	session := f.session()
	f.ok(concurrency.NewMutex(session, f.key("lock")).Lock(f.ctx))
	waiter := concurrency.NewMutex(f.session(), f.key("lock"))
	locked := make(chan error, 1)
	go func() { locked <- waiter.Lock(f.ctx) }()
	time.Sleep(100 * time.Millisecond)
	f.ok(session.Close())
	f.ok(<-locked)
	f.ok(waiter.Unlock(f.ctx))
}

func TestOrphanedSessionLosesItsLockWhenItsLeaseExpires(t *testing.T) {
	f := start(t)
	session := f.session(concurrency.WithTTL(2))
	f.ok(concurrency.NewMutex(session, f.key("lock")).Lock(f.ctx))
	session.Orphan()
	waiter := concurrency.NewMutex(f.session(), f.key("lock"))
	begin := time.Now()
	f.ok(waiter.Lock(f.ctx))
	if waited := time.Since(begin); waited > 7*time.Second {
		f.Fatalf("waited %s for a lease of 2 s", waited)
	}
	f.ok(waiter.Unlock(f.ctx))
}

func TestLockerCreatesAndDeletesItsLockKey(t *testing.T) {
	f := start(t)
	locker := concurrency.NewLocker(f.session(), f.key("lock"))
	locker.Lock()
	f.is("held", f.get("lock/", clientv3.WithPrefix()).Count, int64(1))
	locker.Unlock()
	f.is("released", f.get("lock/", clientv3.WithPrefix()).Count, int64(0))
}

func TestElectionElectsTheNextCandidateWhenTheLeaderResigns(t *testing.T) {
	f := start(t)
	first := concurrency.NewElection(f.session(), f.key("seat"))
	second := concurrency.NewElection(f.session(), f.key("seat"))
	f.ok(first.Campaign(f.ctx, "one"))
	won := make(chan error, 1)
	go func() { won <- second.Campaign(f.ctx, "two") }()
	leader, err := second.Leader(f.ctx)
	f.ok(err)
	f.is("leader", values(leader.Kvs), "one")
	select {
	case err := <-won:
		f.Fatalf("the second candidate won while the first leads: %v", err)
	case <-time.After(200 * time.Millisecond):
	}
	f.ok(first.Resign(f.ctx))
	f.ok(<-won)
	leader, err = first.Leader(f.ctx)
	f.ok(err)
	f.is("leader", values(leader.Kvs), "two")
	f.ok(second.Resign(f.ctx))
	_, err = first.Leader(f.ctx)
	f.fails(err, concurrency.ErrElectionNoLeader)
}

func TestElectionProclaimChangesTheValueOfTheLeaderOnly(t *testing.T) {
	f := start(t)
	leader := concurrency.NewElection(f.session(), f.key("seat"))
	f.fails(leader.Proclaim(f.ctx, "early"), concurrency.ErrElectionNotLeader)
	f.ok(leader.Campaign(f.ctx, "one"))
	f.ok(leader.Proclaim(f.ctx, "uno"))
	resp, err := leader.Leader(f.ctx)
	f.ok(err)
	f.is("value", values(resp.Kvs), "uno")
	f.ok(leader.Resign(f.ctx))
}

func TestElectionObserversSeeEveryLeader(t *testing.T) {
	f := start(t)
	observed := concurrency.NewElection(f.session(), f.key("seat")).Observe(f.ctx)
	want := []string{"one", "uno", "two"}
	first := concurrency.NewElection(f.session(), f.key("seat"))
	second := concurrency.NewElection(f.session(), f.key("seat"))
	step := func(value string) {
		f.Helper()
		select {
		case resp := <-observed:
			f.is("observed", values(resp.Kvs), value)
		case <-time.After(5 * time.Second):
			f.Fatalf("%s was not observed", value)
		}
	}
	f.ok(first.Campaign(f.ctx, want[0]))
	step(want[0])
	f.ok(first.Proclaim(f.ctx, want[1]))
	step(want[1])
	f.ok(first.Resign(f.ctx))
	f.ok(second.Campaign(f.ctx, want[2]))
	step(want[2])
	f.ok(second.Resign(f.ctx))
}

func TestElectionIsResumedByItsKeyAndRevision(t *testing.T) {
	f := start(t)
	session := f.session()
	first := concurrency.NewElection(session, f.key("seat"))
	f.ok(first.Campaign(f.ctx, "one"))
	resumed := concurrency.ResumeElection(session, f.key("seat"), first.Key(), first.Rev())
	f.ok(resumed.Proclaim(f.ctx, "again"))
	resp, err := resumed.Leader(f.ctx)
	f.ok(err)
	f.is("value", values(resp.Kvs), "again")
	f.ok(resumed.Resign(f.ctx))
}

func increment(stm concurrency.STM, key string) error {
	value := stm.Get(key)
	if value == "" {
		// The weaker isolation levels may read from a member that has not applied the first put yet. The commit
		// then detects the stale read, and the transaction is retried.
		value = "0"
	}
	count, err := strconv.Atoi(value)
	if err != nil {
		return err
	}
	stm.Put(key, strconv.Itoa(count+1))
	return nil
}

func TestSTMLosesNoIncrementUnderContention(t *testing.T) {
	for name, level := range map[string]concurrency.Isolation{
		"serializable snapshot": concurrency.SerializableSnapshot, "serializable": concurrency.Serializable, "repeatable reads": concurrency.RepeatableReads,
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t)
			f.put("n", "0")
			const workers, rounds = 6, 10
			var group sync.WaitGroup
			for range workers {
				group.Add(1)
				go func() {
					defer group.Done()
					for range rounds {
						_, err := concurrency.NewSTM(f.client, func(stm concurrency.STM) error { return increment(stm, f.key("n")) },
							concurrency.WithIsolation(level), concurrency.WithAbortContext(f.ctx))
						if err != nil {
							f.Errorf("stm: %v", err)
						}
					}
				}()
			}
			group.Wait()
			f.is("total", string(f.one("n").Value), fmt.Sprint(workers*rounds))
		})
	}
}

func TestSTMPreservesTheTotalBalanceUnderConcurrentTransfers(t *testing.T) {
	f := start(t)
	const accounts, each = 5, 100
	for i := range accounts {
		f.put(fmt.Sprintf("acc%d", i), strconv.Itoa(each))
	}
	var group sync.WaitGroup
	for w := range 5 {
		group.Add(1)
		go func() {
			defer group.Done()
			for i := range 10 {
				from, to := f.key(fmt.Sprintf("acc%d", (w+i)%accounts)), f.key(fmt.Sprintf("acc%d", (w+2*i+1)%accounts))
				if from == to {
					continue
				}
				_, err := concurrency.NewSTM(f.client, func(stm concurrency.STM) error {
					source, _ := strconv.Atoi(stm.Get(from))
					target, _ := strconv.Atoi(stm.Get(to))
					stm.Put(from, strconv.Itoa(source-i))
					stm.Put(to, strconv.Itoa(target+i))
					return nil
				}, concurrency.WithAbortContext(f.ctx))
				if err != nil {
					f.Errorf("stm: %v", err)
				}
			}
		}()
	}
	group.Wait()
	sum := 0
	for _, kv := range f.get("acc", clientv3.WithPrefix()).Kvs {
		value, err := strconv.Atoi(string(kv.Value))
		f.ok(err)
		sum += value
	}
	f.is("sum", sum, accounts*each)
}

func TestSTMDeletesAndPrefetches(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	f.put("b", "2")
	_, err := concurrency.NewSTM(f.client, func(stm concurrency.STM) error {
		f.is("rev of a missing key", stm.Rev(f.key("missing")), int64(0))
		stm.Put(f.key("c"), stm.Get(f.key("a"))+stm.Get(f.key("b")))
		stm.Del(f.key("a"))
		return nil
	}, concurrency.WithPrefetch(f.key("a"), f.key("b")), concurrency.WithAbortContext(f.ctx))
	f.ok(err)
	f.is("keys", f.names(f.get("", clientv3.WithPrefix()).Kvs), "b c")
	f.is("value", string(f.one("c").Value), "12")
}

func TestSTMThatFailsWritesNothing(t *testing.T) {
	f := start(t)
	aborted := fmt.Errorf("aborted")
	_, err := concurrency.NewSTM(f.client, func(stm concurrency.STM) error {
		stm.Put(f.key("a"), "1")
		return aborted
	}, concurrency.WithAbortContext(f.ctx))
	f.fails(err, aborted)
	f.is("count", f.get("a").Count, int64(0))
}
