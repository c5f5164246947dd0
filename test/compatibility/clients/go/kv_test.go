package conformance

import (
	"fmt"
	"os"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func TestNewStoreStartsAtRevisionOne(t *testing.T) {
	f := start(t)
	if os.Getenv("METASTORE_FRESH") == "" {
		f.Skip("needs a new store; set METASTORE_FRESH=1 if the store has never been written to")
	}
	f.is("revision", firstRevision, int64(1))
}

func TestPutReturnsTheNextRevision(t *testing.T) {
	f := start(t)
	before := f.get("a").Header.Revision
	f.is("first", f.put("a", "1"), before+1)
	f.is("second", f.put("b", "1"), before+2)
	f.is("same value again", f.put("b", "1"), before+3)
}

func TestPutSetsEveryResponseHeaderField(t *testing.T) {
	f := start(t)
	resp, err := f.client.Put(f.ctx, f.key("a"), "1")
	f.ok(err)
	h := resp.Header
	if h.ClusterId == 0 || h.MemberId == 0 || h.RaftTerm == 0 || h.Revision < 2 {
		f.Fatalf("header has a zero field: %v", h)
	}
	again := f.get("a").Header
	// With several endpoints, a different member may respond.
	if again.ClusterId != h.ClusterId || (len(serverEndpoints()) == 1 && again.MemberId != h.MemberId) {
		f.Fatalf("ids changed from %v to %v", h, again)
	}
}

func TestPutKeepsCreateRevisionAndCountsVersions(t *testing.T) {
	f := start(t)
	first := f.put("a", "1")
	f.put("a", "2")
	third := f.put("a", "3")
	kv := f.one("a")
	f.is("create revision", kv.CreateRevision, first)
	f.is("mod revision", kv.ModRevision, third)
	f.is("version", kv.Version, int64(3))
	f.is("value", string(kv.Value), "3")
	f.is("lease", kv.Lease, int64(0))
}

func TestPutAfterDeleteResetsVersionAndCreateRevision(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	f.put("a", "2")
	f.del("a")
	revision := f.put("a", "3")
	kv := f.one("a")
	f.is("create revision", kv.CreateRevision, revision)
	f.is("version", kv.Version, int64(1))
}

func TestPutWithPrevKVReturnsThePreviousValue(t *testing.T) {
	f := start(t)
	none, err := f.client.Put(f.ctx, f.key("a"), "1", clientv3.WithPrevKV())
	f.ok(err)
	if none.PrevKv != nil {
		f.Fatalf("a new key has a previous value: %v", none.PrevKv)
	}
	resp, err := f.client.Put(f.ctx, f.key("a"), "2", clientv3.WithPrevKV())
	f.ok(err)
	f.is("previous value", string(resp.PrevKv.Value), "1")
	f.is("previous mod revision", resp.PrevKv.ModRevision, none.Header.Revision)
	plain, err := f.client.Put(f.ctx, f.key("a"), "3")
	f.ok(err)
	if plain.PrevKv != nil {
		f.Fatal("the previous value was returned although it was not requested")
	}
}

func TestPutIgnoreValueKeepsTheValueAndAdvancesTheRevision(t *testing.T) {
	f := start(t)
	f.put("a", "kept")
	lease := f.lease(60)
	revision := f.put("a", "", clientv3.WithIgnoreValue(), clientv3.WithLease(lease))
	kv := f.one("a")
	f.is("value", string(kv.Value), "kept")
	f.is("lease", kv.Lease, int64(lease))
	f.is("mod revision", kv.ModRevision, revision)
	f.is("version", kv.Version, int64(2))
}

func TestPutIgnoreValueOnAMissingKeyIsKeyNotFound(t *testing.T) {
	f := start(t)
	_, err := f.client.Put(f.ctx, f.key("missing"), "", clientv3.WithIgnoreValue())
	f.fails(err, rpctypes.ErrKeyNotFound)
}

func TestPutIgnoreValueWithAValueIsRejected(t *testing.T) {
	f := start(t)
	_, err := f.rawKV().Put(f.ctx, &pb.PutRequest{Key: []byte(f.key("a")), Value: []byte("v"), IgnoreValue: true})
	f.fails(err, rpctypes.ErrGRPCValueProvided)
}

func TestPutIgnoreLeaseKeepsTheLease(t *testing.T) {
	f := start(t)
	lease := f.lease(60)
	f.put("a", "1", clientv3.WithLease(lease))
	f.put("a", "2", clientv3.WithIgnoreLease())
	kv := f.one("a")
	f.is("lease", kv.Lease, int64(lease))
	f.is("value", string(kv.Value), "2")
}

func TestPutIgnoreLeaseOnAMissingKeyIsKeyNotFound(t *testing.T) {
	f := start(t)
	_, err := f.client.Put(f.ctx, f.key("missing"), "v", clientv3.WithIgnoreLease())
	f.fails(err, rpctypes.ErrKeyNotFound)
}

func TestPutIgnoreLeaseWithALeaseIsRejected(t *testing.T) {
	f := start(t)
	_, err := f.rawKV().Put(f.ctx, &pb.PutRequest{Key: []byte(f.key("a")), Lease: 7, IgnoreLease: true})
	f.fails(err, rpctypes.ErrGRPCLeaseProvided)
}

func TestPutWithoutAKeyIsRejected(t *testing.T) {
	f := start(t)
	_, err := f.client.Put(f.ctx, "", "v")
	f.fails(err, rpctypes.ErrEmptyKey)
}

func TestPutWithAnUnknownLeaseIsLeaseNotFound(t *testing.T) {
	f := start(t)
	before := f.get("a").Header.Revision
	_, err := f.client.Put(f.ctx, f.key("a"), "v", clientv3.WithLease(clientv3.LeaseID(0x7ead)))
	f.fails(err, rpctypes.ErrLeaseNotFound)
	after := f.get("a")
	f.is("revision", after.Header.Revision, before)
	f.is("count", after.Count, int64(0))
}

func TestPutStoresAnEmptyValue(t *testing.T) {
	f := start(t)
	f.put("a", "")
	kv := f.one("a")
	f.is("length", len(kv.Value), 0)
	f.is("version", kv.Version, int64(1))
}

func TestKeysAndValuesMayContainAnyByte(t *testing.T) {
	f := start(t)
	all := make([]byte, 256)
	for i := range all {
		all[i] = byte(i)
	}
	name := string(all) + "\xff\xfe\x00"
	value := strings.Repeat(string(all), 4)
	f.put(name, value)
	kv := f.one(name)
	f.is("key", string(kv.Key), f.key(name))
	f.is("value", string(kv.Value), value)
}

func TestKeysSortByUnsignedBytes(t *testing.T) {
	f := start(t)
	for _, name := range []string{"\xff", "\x00", "a", "\x80", "\x7f", "aa", "a\x00", ""} {
		f.put(name, "v")
	}
	got := f.names(f.get("", clientv3.WithPrefix()).Kvs)
	f.is("order", got, strings.Join([]string{"", "\x00", "a", "a\x00", "aa", "\x7f", "\x80", "\xff"}, " "))
}

func TestOneMebibyteValueIsReadBackUnchanged(t *testing.T) {
	f := start(t)
	value := strings.Repeat("0123456789abcdef", 1<<16)
	f.put("big", value)
	if got := string(f.one("big").Value); got != value {
		f.Fatalf("the value changed: %d bytes of %d", len(got), len(value))
	}
	f.del("big")
}

func TestValueOverTheRequestLimitIsRejectedByTheServer(t *testing.T) {
	f := start(t)
	_, err := f.client.Put(f.ctx, f.key("big"), strings.Repeat("x", 1600*1024))
	f.fails(err, rpctypes.ErrRequestTooLarge)
	f.is("count", f.get("big").Count, int64(0))
}

func TestResponseMayExceedTheRequestSizeLimit(t *testing.T) {
	f := start(t)
	value := strings.Repeat("x", 1<<20)
	for i := range 6 {
		f.put(fmt.Sprintf("big%d", i), value)
	}
	kvs := f.get("", clientv3.WithPrefix()).Kvs
	f.is("keys", len(kvs), 6)
	for _, kv := range kvs {
		f.is("length", len(kv.Value), 1<<20)
	}
	f.del("", clientv3.WithPrefix())
}

func TestDeleteCountsAndReturnsWhatItDeleted(t *testing.T) {
	f := start(t)
	f.put("b", "2")
	f.put("a", "1")
	last := f.put("c", "3")
	resp := f.del("", clientv3.WithPrefix(), clientv3.WithPrevKV())
	f.is("deleted", resp.Deleted, int64(3))
	f.is("previous keys", f.names(resp.PrevKvs), "a b c")
	f.is("previous values", values(resp.PrevKvs), "1 2 3")
	f.is("revision", resp.Header.Revision, last+1)
}

func TestDeleteWithoutPrevKVReturnsNoPreviousValues(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	resp := f.del("a")
	f.is("deleted", resp.Deleted, int64(1))
	f.is("previous", len(resp.PrevKvs), 0)
}

func TestDeleteOfAMissingKeyDoesNotAdvanceTheRevision(t *testing.T) {
	f := start(t)
	before := f.put("a", "1")
	resp := f.del("missing", clientv3.WithPrevKV())
	f.is("deleted", resp.Deleted, int64(0))
	f.is("revision", resp.Header.Revision, before)
	f.is("next", f.put("b", "1"), before+1)
}

func TestDeleteRangeExcludesTheRangeEnd(t *testing.T) {
	f := start(t)
	for _, name := range []string{"a", "b", "c", "d"} {
		f.put(name, "v")
	}
	resp := f.del("b", clientv3.WithRange(f.key("d")))
	f.is("deleted", resp.Deleted, int64(2))
	f.is("left", f.names(f.get("", clientv3.WithPrefix()).Kvs), "a d")
}

func TestDeleteWithoutAKeyIsRejected(t *testing.T) {
	f := start(t)
	_, err := f.rawKV().DeleteRange(f.ctx, &pb.DeleteRangeRequest{})
	f.fails(err, rpctypes.ErrGRPCEmptyKey)
}

func TestDeletedKeyIsGoneForEveryRead(t *testing.T) {
	f := startAtOneMember(t)
	f.put("a", "1")
	f.del("a")
	f.is("linearizable", f.get("a").Count, int64(0))
	f.is("serializable", f.get("a", clientv3.WithSerializable()).Count, int64(0))
	f.is("count only", f.get("a", clientv3.WithCountOnly()).Count, int64(0))
}
