package conformance

import (
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestCompactDiscardsOnlyRevisionsBelowTheCompactRevision(t *testing.T) {
	f := start(t)
	first := f.put("a", "1")
	second := f.put("a", "2")
	third := f.put("a", "3")
	resp, err := f.client.Compact(f.ctx, second)
	f.ok(err)
	f.is("revision", resp.Header.Revision, third)
	_, err = f.client.Get(f.ctx, f.key("a"), clientv3.WithRev(first))
	f.fails(err, rpctypes.ErrCompacted)
	f.is("at the compact revision", string(f.one("a", clientv3.WithRev(second)).Value), "2")
	f.is("latest", string(f.one("a").Value), "3")
}

func TestCompactKeepsTheNewestVersionOfEveryKey(t *testing.T) {
	f := start(t)
	f.put("quiet", "old")
	f.put("busy", "1")
	f.put("gone", "1")
	f.del("gone")
	last := f.put("busy", "2")
	_, err := f.client.Compact(f.ctx, last, clientv3.WithCompactPhysical())
	f.ok(err)
	f.is("keys", f.names(f.get("", clientv3.WithPrefix()).Kvs), "busy quiet")
	f.is("value", string(f.one("quiet").Value), "old")
	f.is("version", f.one("busy").Version, int64(2))
	f.is("revision of the next put", f.put("busy", "3"), last+1)
	f.is("version after", f.one("busy").Version, int64(3))
}

func TestCompactRejectsCompactedAndFutureRevisions(t *testing.T) {
	f := start(t)
	revision := f.put("a", "1")
	_, err := f.client.Compact(f.ctx, revision)
	f.ok(err)
	_, err = f.client.Compact(f.ctx, revision)
	f.fails(err, rpctypes.ErrCompacted)
	_, err = f.client.Compact(f.ctx, revision-1)
	f.fails(err, rpctypes.ErrCompacted)
	_, err = f.client.Compact(f.ctx, revision+1000)
	f.fails(err, rpctypes.ErrFutureRev)
}

func TestTxnWritesNothingIfItReadsACompactedRevision(t *testing.T) {
	f := start(t)
	first := f.put("a", "1")
	last := f.put("a", "2")
	_, err := f.client.Compact(f.ctx, last)
	f.ok(err)
	_, err = f.client.Txn(f.ctx).Then(clientv3.OpPut(f.key("b"), "1"), clientv3.OpGet(f.key("a"), clientv3.WithRev(first))).Commit()
	f.fails(err, rpctypes.ErrCompacted)
	f.is("count", f.get("b").Count, int64(0))
}

func TestKeyRestartsAtVersionOneAfterDeleteAndCompaction(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	deleted := f.del("a").Header.Revision
	_, err := f.client.Compact(f.ctx, deleted, clientv3.WithCompactPhysical())
	f.ok(err)
	f.is("at the compact revision", f.get("a", clientv3.WithRev(deleted)).Count, int64(0))
	revision := f.put("a", "2")
	f.is("revision of the next put", revision, deleted+1)
	f.is("create revision", f.one("a").CreateRevision, revision)
	f.is("version", f.one("a").Version, int64(1))
}

func TestCompactionKeepsKeysAttachedToTheirLease(t *testing.T) {
	f := start(t)
	lease := f.lease(60)
	f.put("a", "1", clientv3.WithLease(lease))
	last := f.put("a", "2", clientv3.WithLease(lease))
	_, err := f.client.Compact(f.ctx, last, clientv3.WithCompactPhysical())
	f.ok(err)
	_, err = f.client.Revoke(f.ctx, lease)
	f.ok(err)
	f.is("count", f.get("a").Count, int64(0))
}
