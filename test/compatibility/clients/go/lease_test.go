package conformance

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const unknownLease = clientv3.LeaseID(0x7ead7ead)

// grantWithID grants a lease with the given id. clientv3 has no option for that.
func (f *fixture) grantWithID(id, ttlSeconds int64) (*pb.LeaseGrantResponse, error) {
	f.connect()
	return pb.NewLeaseClient(f.client.ActiveConnection()).LeaseGrant(f.ctx, &pb.LeaseGrantRequest{ID: id, TTL: ttlSeconds})
}

// freshLeaseID returns a lease id, derived from the clock, that is almost certainly unused.
func freshLeaseID() int64 { return time.Now().UnixNano() & 0x7fffffffffff }

func TestGrantChoosesAPositiveIDAndDoesNotAdvanceTheRevision(t *testing.T) {
	f := start(t)
	before := f.put("a", "1")
	resp, err := f.client.Grant(f.ctx, 60)
	f.ok(err)
	if resp.ID <= 0 {
		f.Fatalf("id is %d", resp.ID)
	}
	f.is("ttl", resp.TTL, int64(60))
	f.is("error", resp.Error, "")
	f.is("revision", f.get("a").Header.Revision, before)
	_, err = f.client.Revoke(f.ctx, resp.ID)
	f.ok(err)
	f.is("revision after a revoke without keys", f.get("a").Header.Revision, before)
}

func TestGrantUsesTheRequestedIDAndRejectsADuplicate(t *testing.T) {
	f := start(t)
	id := freshLeaseID()
	resp, err := f.grantWithID(id, 60)
	f.ok(err)
	f.is("id", resp.ID, id)
	_, err = f.grantWithID(id, 60)
	f.fails(err, rpctypes.ErrGRPCLeaseExist)
	_, err = f.client.Revoke(f.ctx, clientv3.LeaseID(id))
	f.ok(err)
	_, err = f.grantWithID(id, 60)
	f.ok(err)
	_, err = f.client.Revoke(f.ctx, clientv3.LeaseID(id))
	f.ok(err)
}

func TestGrantKeepsAllSixtyFourBitsOfAnID(t *testing.T) {
	f := start(t)
	for _, id := range []int64{1<<62 + freshLeaseID(), -freshLeaseID()} {
		resp, err := f.grantWithID(id, 60)
		f.ok(err)
		f.is("id", resp.ID, id)
		f.put("a", "1", clientv3.WithLease(clientv3.LeaseID(id)))
		f.is("lease of the key", f.one("a").Lease, id)
		_, err = f.client.Revoke(f.ctx, clientv3.LeaseID(id))
		f.ok(err)
	}
}

func TestGrantRaisesAShortTTLToTheMinimum(t *testing.T) {
	f := start(t)
	for _, ttl := range []int64{1, 0, -5} {
		resp, err := f.client.Grant(f.ctx, ttl)
		f.ok(err)
		if resp.TTL < 2 {
			f.Fatalf("ttl %d was raised to %d only", ttl, resp.TTL)
		}
		_, err = f.client.Revoke(f.ctx, resp.ID)
		f.ok(err)
	}
}

func TestGrantRejectsATTLAboveTheMaximum(t *testing.T) {
	f := start(t)
	_, err := f.client.Grant(f.ctx, 9_000_000_001)
	f.fails(err, rpctypes.ErrLeaseTTLTooLarge)
	resp, err := f.client.Grant(f.ctx, 9_000_000_000)
	f.ok(err)
	_, err = f.client.Revoke(f.ctx, resp.ID)
	f.ok(err)
}

func TestRevokeDeletesTheKeysInOneRevision(t *testing.T) {
	f := start(t)
	lease := f.lease(60)
	f.put("b", "1", clientv3.WithLease(lease))
	f.put("a", "1", clientv3.WithLease(lease))
	before := f.put("c", "1")
	resp, err := f.client.Revoke(f.ctx, lease)
	f.ok(err)
	f.is("revision", resp.Header.Revision, before+1)
	left := f.get("", clientv3.WithPrefix())
	f.is("left", f.names(left.Kvs), "c")
	f.is("revision after", left.Header.Revision, before+1)
}

func TestRevokeOfAnUnknownLeaseFails(t *testing.T) {
	f := start(t)
	_, err := f.client.Revoke(f.ctx, unknownLease)
	f.fails(err, rpctypes.ErrLeaseNotFound)
}

func TestRevokedLeaseCannotBeAttached(t *testing.T) {
	f := start(t)
	lease := f.lease(60)
	_, err := f.client.Revoke(f.ctx, lease)
	f.ok(err)
	_, err = f.client.Put(f.ctx, f.key("a"), "1", clientv3.WithLease(lease))
	f.fails(err, rpctypes.ErrLeaseNotFound)
}

func TestTimeToLiveReturnsRemainingTTLGrantedTTLAndKeys(t *testing.T) {
	f := start(t)
	lease := f.lease(60)
	f.put("a", "1", clientv3.WithLease(lease))
	f.put("b", "1", clientv3.WithLease(lease))
	resp, err := f.client.TimeToLive(f.ctx, lease, clientv3.WithAttachedKeys())
	f.ok(err)
	f.is("granted", resp.GrantedTTL, int64(60))
	if resp.TTL < 55 || resp.TTL > 60 {
		f.Fatalf("ttl is %d, want a little under 60", resp.TTL)
	}
	keys := make([]string, 0, len(resp.Keys))
	for _, key := range resp.Keys {
		keys = append(keys, strings.TrimPrefix(string(key), f.prefix))
	}
	slices.Sort(keys)
	f.is("keys", strings.Join(keys, " "), "a b")
	plain, err := f.client.TimeToLive(f.ctx, lease)
	f.ok(err)
	f.is("keys when not requested", len(plain.Keys), 0)
}

func TestTimeToLiveOfAnUnknownLeaseIsMinusOne(t *testing.T) {
	f := start(t)
	resp, err := f.client.TimeToLive(f.ctx, unknownLease)
	f.ok(err)
	f.is("ttl", resp.TTL, int64(-1))
	f.is("granted", resp.GrantedTTL, int64(0))
	f.is("id", resp.ID, unknownLease)
}

func TestLeasesListsOnlyActiveLeases(t *testing.T) {
	f := start(t)
	first, second := f.lease(60), f.lease(90)
	_, err := f.client.Revoke(f.ctx, second)
	f.ok(err)
	// As in etcd, a member lists leases from its local state, which may not include the grant and the revoke yet.
	f.eventually("the active lease is listed and the revoked lease is not", 5*time.Second, func() bool {
		resp, err := f.client.Leases(f.ctx)
		f.ok(err)
		listed := map[clientv3.LeaseID]bool{}
		for _, lease := range resp.Leases {
			listed[lease.ID] = true
		}
		return listed[first] && !listed[second]
	})
}

func TestKeepAliveOnceRenewsAndReturnsTheGrantedTTL(t *testing.T) {
	f := start(t)
	lease := f.lease(5)
	time.Sleep(2100 * time.Millisecond)
	aged, err := f.client.TimeToLive(f.ctx, lease)
	f.ok(err)
	if aged.TTL > 3 {
		f.Fatalf("ttl is %d after 2.1 s of 5", aged.TTL)
	}
	resp, err := f.client.KeepAliveOnce(f.ctx, lease)
	f.ok(err)
	f.is("ttl", resp.TTL, int64(5))
	renewed, err := f.client.TimeToLive(f.ctx, lease)
	f.ok(err)
	if renewed.TTL < 4 {
		f.Fatalf("ttl is %d after the renewal", renewed.TTL)
	}
}

func TestKeepAliveOnceOfAnUnknownLeaseIsLeaseNotFound(t *testing.T) {
	f := start(t)
	_, err := f.client.KeepAliveOnce(f.ctx, unknownLease)
	f.fails(err, rpctypes.ErrLeaseNotFound)
}

func TestKeepAliveHoldsALeaseBeyondItsTTL(t *testing.T) {
	f := start(t)
	lease := f.lease(2)
	f.put("a", "1", clientv3.WithLease(lease))
	responses, err := f.client.KeepAlive(f.ctx, lease)
	f.ok(err)
	deadline := time.After(4500 * time.Millisecond)
	renewals := 0
	for waiting := true; waiting; {
		select {
		case resp, open := <-responses:
			if !open {
				f.Fatal("the keep-alive channel closed")
			}
			f.is("ttl", resp.TTL, int64(2))
			renewals++
		case <-deadline:
			waiting = false
		}
	}
	if renewals < 3 {
		f.Fatalf("%d renewals in 4.5 s", renewals)
	}
	f.is("key", f.get("a").Count, int64(1))
}

func TestKeepAliveOfARevokedLeaseClosesItsChannel(t *testing.T) {
	f := start(t)
	lease := f.lease(2)
	responses, err := f.client.KeepAlive(f.ctx, lease)
	f.ok(err)
	<-responses
	_, err = f.client.Revoke(f.ctx, lease)
	f.ok(err)
	limit := time.After(8 * time.Second)
	for {
		select {
		case _, open := <-responses:
			if !open {
				return
			}
		case <-limit:
			f.Fatal("the channel stays open")
		}
	}
}

func TestKeepAliveStreamRespondsInOrderWithZeroTTLForAnUnknownLease(t *testing.T) {
	f := start(t)
	f.connect()
	lease := f.lease(60)
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	stream, err := pb.NewLeaseClient(f.client.ActiveConnection()).LeaseKeepAlive(ctx)
	f.ok(err)
	ids := []int64{int64(lease), int64(unknownLease), int64(lease)}
	for _, id := range ids {
		f.ok(stream.Send(&pb.LeaseKeepAliveRequest{ID: id}))
	}
	for i, want := range []int64{60, 0, 60} {
		resp, err := stream.Recv()
		f.ok(err)
		f.is(fmt.Sprintf("id %d", i), resp.ID, ids[i])
		f.is(fmt.Sprintf("ttl %d", i), resp.TTL, want)
	}
}

func TestLeaseExpiryDeletesAttachedKeys(t *testing.T) {
	f := start(t)
	lease := f.lease(2)
	begin := time.Now()
	f.put("a", "1", clientv3.WithLease(lease))
	f.put("b", "1")
	f.eventually("the key is deleted", 8*time.Second, func() bool { return f.get("a").Count == 0 })
	if waited := time.Since(begin); waited < 1800*time.Millisecond {
		f.Fatalf("the key was deleted after %s, before its lease expired", waited)
	}
	f.is("the other key", f.get("b").Count, int64(1))
	resp, err := f.client.TimeToLive(f.ctx, lease)
	f.ok(err)
	f.is("ttl", resp.TTL, int64(-1))
	_, err = f.client.Revoke(f.ctx, lease)
	f.fails(err, rpctypes.ErrLeaseNotFound)
}

func TestPutWithoutALeaseDetachesTheKey(t *testing.T) {
	f := start(t)
	lease := f.lease(60)
	f.put("a", "1", clientv3.WithLease(lease))
	f.put("a", "2")
	f.is("lease", f.one("a").Lease, int64(0))
	_, err := f.client.Revoke(f.ctx, lease)
	f.ok(err)
	f.is("value", string(f.one("a").Value), "2")
}

func TestPutWithAnotherLeaseReattachesTheKey(t *testing.T) {
	f := start(t)
	first, second := f.lease(60), f.lease(60)
	f.put("a", "1", clientv3.WithLease(first))
	f.put("a", "2", clientv3.WithLease(second))
	_, err := f.client.Revoke(f.ctx, first)
	f.ok(err)
	f.is("after the first", f.get("a").Count, int64(1))
	_, err = f.client.Revoke(f.ctx, second)
	f.ok(err)
	f.is("after the second", f.get("a").Count, int64(0))
}

func TestDeleteDetachesTheKeyFromItsLease(t *testing.T) {
	f := start(t)
	lease := f.lease(60)
	f.put("a", "1", clientv3.WithLease(lease))
	f.del("a")
	resp, err := f.client.TimeToLive(f.ctx, lease, clientv3.WithAttachedKeys())
	f.ok(err)
	f.is("keys", len(resp.Keys), 0)
	f.put("a", "2")
	_, err = f.client.Revoke(f.ctx, lease)
	f.ok(err)
	f.is("key", f.get("a").Count, int64(1))
}

func TestTxnAttachesKeysToALease(t *testing.T) {
	f := start(t)
	lease := f.lease(60)
	_, err := f.client.Txn(f.ctx).Then(
		clientv3.OpPut(f.key("a"), "1", clientv3.WithLease(lease)), clientv3.OpPut(f.key("b"), "1", clientv3.WithLease(lease)),
	).Commit()
	f.ok(err)
	before := f.get("a").Header.Revision
	resp, err := f.client.Revoke(f.ctx, lease)
	f.ok(err)
	f.is("revision", resp.Header.Revision, before+1)
	f.is("left", f.get("", clientv3.WithPrefix()).Count, int64(0))
}

func TestGrantSetsEveryResponseHeaderField(t *testing.T) {
	f := start(t)
	revision := f.put("a", "1")
	resp, err := f.client.Grant(f.ctx, 60)
	f.ok(err)
	h := resp.ResponseHeader
	if h.ClusterId == 0 || h.MemberId == 0 || h.RaftTerm == 0 {
		f.Fatalf("header has a zero field: %v", h)
	}
	f.is("revision", h.Revision, revision)
	_, err = f.client.Revoke(f.ctx, resp.ID)
	f.ok(err)
}
