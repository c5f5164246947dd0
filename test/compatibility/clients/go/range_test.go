package conformance

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// putSortableKeys puts five keys with distinct values, versions, create revisions and mod revisions, for the tests of
// sorting and filtering. It returns the revision before the first put. The comments give each put's offset from it.
func putSortableKeys(f *fixture) int64 {
	f.Helper()
	before := f.get("x").Header.Revision
	f.put("c", "5") // +1
	f.put("a", "4") // +2
	f.put("e", "1") // +3
	f.put("b", "2") // +4
	f.put("d", "3") // +5
	f.put("a", "4") // +6
	f.put("b", "2") // +7
	f.put("b", "2") // +8
	f.put("e", "1") // +9
	f.put("e", "1") // +10
	f.put("e", "1") // +11
	f.put("c", "5") // +12
	for range 4 {
		f.put("c", "5") // ..+16
	}
	return before
}

func TestGetOfAMissingKeyReturnsAnEmptyResult(t *testing.T) {
	f := start(t)
	resp := f.get("missing")
	f.is("count", resp.Count, int64(0))
	f.is("keys", len(resp.Kvs), 0)
	f.is("more", resp.More, false)
}

func TestGetWithoutAKeyIsRejected(t *testing.T) {
	f := start(t)
	_, err := f.rawKV().Range(f.ctx, &pb.RangeRequest{})
	f.fails(err, rpctypes.ErrGRPCEmptyKey)
}

func TestRangeExcludesTheRangeEnd(t *testing.T) {
	f := start(t)
	putSortableKeys(f)
	f.is("keys", f.names(f.get("b", clientv3.WithRange(f.key("d"))).Kvs), "b c")
}

func TestRangeWithTheEndBeforeTheStartIsEmpty(t *testing.T) {
	f := start(t)
	putSortableKeys(f)
	resp := f.get("d", clientv3.WithRange(f.key("b")))
	f.is("keys", len(resp.Kvs), 0)
	f.is("count", resp.Count, int64(0))
	same := f.get("d", clientv3.WithRange(f.key("d")))
	f.is("empty interval", len(same.Kvs), 0)
}

func TestRangeFromAKeyIsOpenEnded(t *testing.T) {
	f := start(t)
	putSortableKeys(f)
	resp := f.get("c", clientv3.WithFromKey(), clientv3.WithLimit(3))
	f.is("keys", f.names(resp.Kvs), "c d e")
}

func TestRangeOfEverythingCountsEveryKey(t *testing.T) {
	f := start(t)
	putSortableKeys(f)
	resp, err := f.client.Get(f.ctx, "\x00", clientv3.WithFromKey(), clientv3.WithCountOnly())
	f.ok(err)
	if resp.Count < 5 {
		f.Fatalf("count is %d, want at least 5", resp.Count)
	}
}

func TestPrefixRangeExcludesNeighbouringKeys(t *testing.T) {
	f := start(t)
	for _, name := range []string{"p", "p/1", "p/\xff", "p0", "q"} {
		f.put(name, "v")
	}
	f.is("keys", f.names(f.get("p/", clientv3.WithPrefix()).Kvs), "p/1 p/\xff")
}

func TestLimitSetsMoreAndDoesNotAffectCount(t *testing.T) {
	f := start(t)
	putSortableKeys(f)
	cut := f.get("", clientv3.WithPrefix(), clientv3.WithLimit(2))
	f.is("keys", f.names(cut.Kvs), "a b")
	f.is("more", cut.More, true)
	f.is("count", cut.Count, int64(5))
	exact := f.get("", clientv3.WithPrefix(), clientv3.WithLimit(5))
	f.is("more at the exact limit", exact.More, false)
	f.is("keys at the exact limit", len(exact.Kvs), 5)
}

func TestCountOnlySendsNoKeys(t *testing.T) {
	f := start(t)
	putSortableKeys(f)
	resp := f.get("", clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithLimit(1))
	f.is("count", resp.Count, int64(5))
	f.is("keys", len(resp.Kvs), 0)
	f.is("more", resp.More, false)
}

func TestKeysOnlySendsNoValues(t *testing.T) {
	f := start(t)
	before := putSortableKeys(f)
	resp := f.get("", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	f.is("keys", f.names(resp.Kvs), "a b c d e")
	for _, kv := range resp.Kvs {
		f.is("value length", len(kv.Value), 0)
	}
	f.is("create revision", resp.Kvs[0].CreateRevision, before+2)
	f.is("version", resp.Kvs[0].Version, int64(2))
}

// Vitess recognises a held lock by the lease of a key in a keys-only listing.
func TestKeysOnlyKeepsTheLease(t *testing.T) {
	if os.Getenv("METASTORE_IS_ETCD") == "1" && strings.HasPrefix(serverVersion, "3.7.") {
		t.Skip("etcd 3.7 drops the lease (etcd-io/etcd#22209)")
	}
	f := start(t)
	lease, err := f.client.Grant(f.ctx, 60)
	f.ok(err)
	f.put("held", "v", clientv3.WithLease(lease.ID))
	f.is("lease", f.get("", clientv3.WithPrefix(), clientv3.WithKeysOnly()).Kvs[0].Lease, int64(lease.ID))
}

func TestSortByEveryTargetAscendingAndDescending(t *testing.T) {
	cases := []struct {
		name       string
		target     clientv3.SortTarget
		ascending  string
		descending string
	}{
		{"key", clientv3.SortByKey, "a b c d e", "e d c b a"},
		{"value", clientv3.SortByValue, "e b d a c", "c a d b e"},
		{"version", clientv3.SortByVersion, "d a b e c", "c e b a d"},
		{"creation", clientv3.SortByCreateRevision, "c a e b d", "d b e a c"},
		{"change", clientv3.SortByModRevision, "d a b e c", "c e b a d"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			f := start(t)
			putSortableKeys(f)
			up := f.get("", clientv3.WithPrefix(), clientv3.WithSort(c.target, clientv3.SortAscend))
			f.is("ascending", f.names(up.Kvs), c.ascending)
			down := f.get("", clientv3.WithPrefix(), clientv3.WithSort(c.target, clientv3.SortDescend))
			f.is("descending", f.names(down.Kvs), c.descending)
		})
	}
}

func TestSortHappensBeforeTheLimit(t *testing.T) {
	f := start(t)
	putSortableKeys(f)
	resp := f.get("", clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByValue, clientv3.SortDescend), clientv3.WithLimit(2))
	f.is("keys", f.names(resp.Kvs), "c a")
	f.is("more", resp.More, true)
	f.is("count", resp.Count, int64(5))
}

func TestSortByValueAlsoAppliesToKeysOnlyReads(t *testing.T) {
	f := start(t)
	putSortableKeys(f)
	resp := f.get("", clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByValue, clientv3.SortAscend), clientv3.WithKeysOnly())
	f.is("keys", f.names(resp.Kvs), "e b d a c")
	f.is("values", len(values(resp.Kvs)), 4)
}

func TestSortTargetWithoutAnOrderSortsAscending(t *testing.T) {
	f := start(t)
	putSortableKeys(f)
	resp := f.get("", clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByValue, clientv3.SortNone))
	f.is("keys", f.names(resp.Kvs), "e b d a c")
}

func TestWithFirstAndWithLastOptionsSelectTheRightKey(t *testing.T) {
	f := start(t)
	putSortableKeys(f)
	cases := []struct {
		name string
		opts []clientv3.OpOption
		want string
	}{
		{"first key", clientv3.WithFirstKey(), "a"},
		{"last key", clientv3.WithLastKey(), "e"},
		{"first create", clientv3.WithFirstCreate(), "c"},
		{"last create", clientv3.WithLastCreate(), "d"},
		{"first change", clientv3.WithFirstRev(), "d"},
		{"last change", clientv3.WithLastRev(), "c"},
	}
	for _, c := range cases {
		f.is(c.name, f.names(f.get("", c.opts...).Kvs), c.want)
	}
}

func TestRevisionFiltersDropKeysAndDoNotAffectCount(t *testing.T) {
	f := start(t)
	before := putSortableKeys(f)
	cases := []struct {
		name string
		opt  clientv3.OpOption
		want string
	}{
		{"min create", clientv3.WithMinCreateRev(before + 4), "b d"},
		{"max create", clientv3.WithMaxCreateRev(before + 2), "a c"},
		{"min mod", clientv3.WithMinModRev(before + 11), "c e"},
		{"max mod", clientv3.WithMaxModRev(before + 6), "a d"},
	}
	for _, c := range cases {
		resp := f.get("", clientv3.WithPrefix(), c.opt)
		f.is(c.name, f.names(resp.Kvs), c.want)
		f.is(c.name+" count", resp.Count, int64(5))
	}
}

func TestMoreIsComputedAfterTheFilters(t *testing.T) {
	f := start(t)
	before := putSortableKeys(f)
	exact := f.get("", clientv3.WithPrefix(), clientv3.WithMaxModRev(before+6), clientv3.WithLimit(2))
	f.is("keys", f.names(exact.Kvs), "a d")
	f.is("more", exact.More, false)
	cut := f.get("", clientv3.WithPrefix(), clientv3.WithMaxModRev(before+6), clientv3.WithLimit(1))
	f.is("more when cut", cut.More, true)
}

func TestHistoricalReadSeesTheKeysOfItsRevision(t *testing.T) {
	f := start(t)
	first := f.put("a", "1")
	f.put("b", "1")
	f.put("a", "2")
	last := f.del("b").Header.Revision
	old := f.get("", clientv3.WithPrefix(), clientv3.WithRev(first+1))
	f.is("keys", f.names(old.Kvs), "a b")
	f.is("values", values(old.Kvs), "1 1")
	f.is("version", old.Kvs[0].Version, int64(1))
	f.is("header revision", old.Header.Revision, last)
	f.is("before the key was there", f.get("a", clientv3.WithRev(first-1)).Count, int64(0))
	f.is("count at the earlier revision", f.get("", clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithRev(first)).Count, int64(1))
}

func TestReadOfAFutureRevisionIsRejected(t *testing.T) {
	f := start(t)
	revision := f.put("a", "1")
	_, err := f.client.Get(f.ctx, f.key("a"), clientv3.WithRev(revision+1000))
	f.fails(err, rpctypes.ErrFutureRev)
}

func TestNegativeRevisionReadsTheLatest(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	f.is("value", string(f.one("a", clientv3.WithRev(-5)).Value), "1")
}

func TestSerializableReadSeesTheMembersOwnWrites(t *testing.T) {
	f := startAtOneMember(t)
	f.put("a", "1")
	f.is("value", string(f.one("a", clientv3.WithSerializable()).Value), "1")
}

func TestUnknownSortOrderIsRejected(t *testing.T) {
	f := start(t)
	f.requireVersion(3, 5, "the check of sort options")
	_, err := f.rawKV().Range(f.ctx, &pb.RangeRequest{Key: []byte(f.key("a")), SortOrder: pb.RangeRequest_SortOrder(9)})
	f.fails(err, rpctypes.ErrGRPCInvalidSortOption)
	_, err = f.rawKV().Range(f.ctx, &pb.RangeRequest{Key: []byte(f.key("a")), SortTarget: pb.RangeRequest_SortTarget(9)})
	f.fails(err, rpctypes.ErrGRPCInvalidSortOption)
}

func TestPaginationByLastKeyReturnsEveryKeyOnce(t *testing.T) {
	f := start(t)
	for i := range 25 {
		f.put(fmt.Sprintf("k%02d", i), "v")
	}
	next, seen := f.key(""), 0
	end := clientv3.GetPrefixRangeEnd(f.prefix)
	for {
		resp, err := f.client.Get(f.ctx, next, clientv3.WithRange(end), clientv3.WithLimit(10))
		f.ok(err)
		seen += len(resp.Kvs)
		if !resp.More {
			break
		}
		next = string(resp.Kvs[len(resp.Kvs)-1].Key) + "\x00"
	}
	f.is("keys", seen, 25)
}

func TestReadWithAnExpiredDeadlineFails(t *testing.T) {
	f := start(t)
	ctx, cancel := context.WithTimeout(f.ctx, 1)
	defer cancel()
	_, err := f.client.Get(ctx, f.key("a"))
	f.fails(err, context.DeadlineExceeded)
}

func TestRangeStreamReturnsTheSameResultAsRange(t *testing.T) {
	f := start(t)
	for i := range 300 {
		f.put(fmt.Sprintf("k%03d", i), fmt.Sprintf("value %d", i))
	}
	stream, err := f.client.GetStream(f.ctx, f.prefix, clientv3.WithPrefix())
	f.ok(err)
	whole, err := clientv3.GetStreamToGetResponse(stream)
	if status.Code(err) == codes.Unimplemented {
		f.Skipf("the server has no RangeStream: %v", err)
	}
	f.ok(err)
	plain := f.get("", clientv3.WithPrefix())
	f.is("keys", f.names(whole.Kvs), f.names(plain.Kvs))
	f.is("values", values(whole.Kvs), values(plain.Kvs))
	f.is("count", whole.Count, plain.Count)
	f.is("more", whole.More, plain.More)
	f.is("revision", whole.Header.Revision, plain.Header.Revision)
}

func TestRangeStreamRespectsTheLimit(t *testing.T) {
	f := start(t)
	for i := range 30 {
		f.put(fmt.Sprintf("k%03d", i), "v")
	}
	stream, err := f.client.GetStream(f.ctx, f.prefix, clientv3.WithPrefix(), clientv3.WithLimit(17))
	f.ok(err)
	whole, err := clientv3.GetStreamToGetResponse(stream)
	if status.Code(err) == codes.Unimplemented {
		f.Skipf("the server has no RangeStream: %v", err)
	}
	f.ok(err)
	f.is("keys", len(whole.Kvs), 17)
	f.is("more", whole.More, true)
	f.is("count", whole.Count, int64(30))
}

func TestRangeStreamRejectsSorting(t *testing.T) {
	f := start(t)
	stream, err := f.client.GetStream(f.ctx, f.prefix, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByValue, clientv3.SortDescend))
	f.ok(err)
	_, err = clientv3.GetStreamToGetResponse(stream)
	if status.Code(err) != codes.Unimplemented {
		f.Fatalf("error is %v, want Unimplemented", err)
	}
}
