package conformance

import (
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/clientv3util"
)

// holds runs a transaction with these compares and reports whether they all succeeded.
func (f *fixture) holds(compares ...clientv3.Cmp) bool {
	f.Helper()
	resp, err := f.client.Txn(f.ctx).If(compares...).Commit()
	f.ok(err)
	return resp.Succeeded
}

func TestCompareSupportsEveryTargetAndOperator(t *testing.T) {
	f := start(t)
	lease := f.lease(60)
	created := f.put("a", "m")
	modified := f.put("a", "m", clientv3.WithLease(lease))
	key := f.key("a")
	targets := []struct {
		name    string
		compare func(result string, delta int64) clientv3.Cmp
	}{
		{"version", func(r string, d int64) clientv3.Cmp { return clientv3.Compare(clientv3.Version(key), r, 2+d) }},
		{"create revision", func(r string, d int64) clientv3.Cmp {
			return clientv3.Compare(clientv3.CreateRevision(key), r, created+d)
		}},
		{"mod revision", func(r string, d int64) clientv3.Cmp {
			return clientv3.Compare(clientv3.ModRevision(key), r, modified+d)
		}},
		{"value", func(r string, d int64) clientv3.Cmp {
			return clientv3.Compare(clientv3.Value(key), r, string(rune('m'+d)))
		}},
		{"lease", func(r string, d int64) clientv3.Cmp {
			return clientv3.Compare(clientv3.LeaseValue(key), r, lease+clientv3.LeaseID(d))
		}},
	}
	want := map[string][3]bool{ // Results for an operand below, equal to and above the key's actual value.
		"=": {false, true, false}, "!=": {true, false, true}, ">": {true, false, false}, "<": {false, false, true},
	}
	for _, target := range targets {
		for result, expected := range want {
			for i, delta := range []int64{-1, 0, 1} {
				f.is(fmt.Sprintf("%s %s %+d", target.name, result, delta), f.holds(target.compare(result, delta)), expected[i])
			}
		}
	}
}

func TestCompareOnAMissingKeyUsesZeroAndFailsForValues(t *testing.T) {
	f := start(t)
	key := f.key("missing")
	f.is("version = 0", f.holds(clientv3.Compare(clientv3.Version(key), "=", 0)), true)
	f.is("create = 0", f.holds(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)), true)
	f.is("mod < 5", f.holds(clientv3.Compare(clientv3.ModRevision(key), "<", 5)), true)
	f.is("mod > 0", f.holds(clientv3.Compare(clientv3.ModRevision(key), ">", 0)), false)
	f.is("lease = 0", f.holds(clientv3.Compare(clientv3.LeaseValue(key), "=", 0)), true)
	f.is("value = empty", f.holds(clientv3.Compare(clientv3.Value(key), "=", "")), false)
	f.is("value != x", f.holds(clientv3.Compare(clientv3.Value(key), "!=", "x")), false)
}

func TestCompareOnARangeMustHoldForEveryKey(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	f.put("b", "1")
	f.is("all", f.holds(clientv3.Compare(clientv3.Value(f.prefix), "=", "1").WithPrefix()), true)
	f.put("c", "2")
	f.is("one differs", f.holds(clientv3.Compare(clientv3.Value(f.prefix), "=", "1").WithPrefix()), false)
	f.is("part", f.holds(clientv3.Compare(clientv3.Value(f.key("a")), "=", "1").WithRange(f.key("c"))), true)
	f.is("none", f.holds(clientv3.Compare(clientv3.Version(f.key("x")), "=", 0).WithPrefix()), true)
	f.is("none by value", f.holds(clientv3.Compare(clientv3.Value(f.key("x")), "!=", "1").WithPrefix()), false)
}

func TestTxnSucceedsOnlyIfAllComparesHold(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	yes := clientv3.Compare(clientv3.Value(f.key("a")), "=", "1")
	no := clientv3.Compare(clientv3.Value(f.key("a")), "=", "2")
	f.is("none", f.holds(), true)
	f.is("both hold", f.holds(yes, yes), true)
	f.is("one does not", f.holds(yes, no), false)
}

func TestKeyExistsAndKeyMissingHelpers(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	f.is("exists", f.holds(clientv3util.KeyExists(f.key("a"))), true)
	f.is("missing", f.holds(clientv3util.KeyMissing(f.key("b"))), true)
	f.is("not missing", f.holds(clientv3util.KeyMissing(f.key("a"))), false)
}

func TestTxnRunsTheBranchItsComparesChoose(t *testing.T) {
	f := start(t)
	before := f.put("a", "1")
	yes, err := f.client.Txn(f.ctx).If(clientv3util.KeyExists(f.key("a"))).
		Then(clientv3.OpPut(f.key("then"), "1")).Else(clientv3.OpPut(f.key("else"), "1")).Commit()
	f.ok(err)
	f.is("succeeded", yes.Succeeded, true)
	f.is("revision", yes.Header.Revision, before+1)
	no, err := f.client.Txn(f.ctx).If(clientv3util.KeyMissing(f.key("a"))).
		Then(clientv3.OpPut(f.key("x"), "1")).Else(clientv3.OpDelete(f.key("then"))).Commit()
	f.ok(err)
	f.is("succeeded", no.Succeeded, false)
	f.is("deleted", no.Responses[0].GetResponseDeleteRange().Deleted, int64(1))
	f.is("left", f.names(f.get("", clientv3.WithPrefix()).Kvs), "a")
}

func TestTxnWritesShareOneRevision(t *testing.T) {
	f := start(t)
	f.put("old", "1")
	before := f.put("older", "1")
	resp, err := f.client.Txn(f.ctx).Then(
		clientv3.OpPut(f.key("a"), "1"), clientv3.OpDelete(f.key("old")), clientv3.OpPut(f.key("b"), "1"),
	).Commit()
	f.ok(err)
	f.is("revision", resp.Header.Revision, before+1)
	f.is("a", f.one("a").ModRevision, before+1)
	f.is("b", f.one("b").ModRevision, before+1)
	for i, op := range resp.Responses {
		var inner int64
		if put := op.GetResponsePut(); put != nil {
			inner = put.Header.Revision
		} else {
			inner = op.GetResponseDeleteRange().Header.Revision
		}
		f.is(fmt.Sprintf("inner revision %d", i), inner, before+1)
	}
}

func TestRangeInATxnSeesTheWritesBeforeIt(t *testing.T) {
	f := start(t)
	f.put("a", "old")
	resp, err := f.client.Txn(f.ctx).Then(
		clientv3.OpGet(f.key("a")), clientv3.OpPut(f.key("a"), "new"), clientv3.OpGet(f.key("a")),
		clientv3.OpDelete(f.key("x")), clientv3.OpGet(f.prefix, clientv3.WithPrefix(), clientv3.WithCountOnly()),
	).Commit()
	f.ok(err)
	f.is("before", values(resp.Responses[0].GetResponseRange().Kvs), "old")
	f.is("after", values(resp.Responses[2].GetResponseRange().Kvs), "new")
	f.is("count", resp.Responses[4].GetResponseRange().Count, int64(1))
}

func TestRangeInATxnSupportsSortLimitRevisionAndFilters(t *testing.T) {
	f := start(t)
	before := putSortableKeys(f)
	resp, err := f.client.Txn(f.ctx).Then(
		clientv3.OpGet(f.prefix, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByValue, clientv3.SortDescend), clientv3.WithLimit(2)),
		clientv3.OpGet(f.prefix, clientv3.WithPrefix(), clientv3.WithRev(before+2)),
		clientv3.OpGet(f.prefix, clientv3.WithPrefix(), clientv3.WithMinCreateRev(before+4), clientv3.WithKeysOnly()),
	).Commit()
	f.ok(err)
	f.is("sorted", f.names(resp.Responses[0].GetResponseRange().Kvs), "c a")
	f.is("more", resp.Responses[0].GetResponseRange().More, true)
	f.is("count", resp.Responses[0].GetResponseRange().Count, int64(5))
	f.is("historical", f.names(resp.Responses[1].GetResponseRange().Kvs), "a c")
	f.is("filtered", f.names(resp.Responses[2].GetResponseRange().Kvs), "b d")
}

func TestReadOnlyTxnDoesNotAdvanceTheRevision(t *testing.T) {
	f := startAtOneMember(t)
	before := f.put("a", "1")
	resp, err := f.client.Txn(f.ctx).Then(clientv3.OpGet(f.key("a"))).Commit()
	f.ok(err)
	f.is("revision", resp.Header.Revision, before)
	serial, err := f.client.Txn(f.ctx).Then(clientv3.OpGet(f.key("a"), clientv3.WithSerializable())).Commit()
	f.ok(err)
	f.is("value", values(serial.Responses[0].GetResponseRange().Kvs), "1")
}

func TestEmptyTxnSucceeds(t *testing.T) {
	f := start(t)
	before := f.put("a", "1")
	resp, err := f.client.Txn(f.ctx).Commit()
	f.ok(err)
	f.is("succeeded", resp.Succeeded, true)
	f.is("responses", len(resp.Responses), 0)
	f.is("revision", resp.Header.Revision, before)
}

func TestTxnThatChangesNothingDoesNotAdvanceTheRevision(t *testing.T) {
	f := start(t)
	before := f.put("a", "1")
	resp, err := f.client.Txn(f.ctx).Then(clientv3.OpDelete(f.key("missing"))).Commit()
	f.ok(err)
	f.is("revision", resp.Header.Revision, before)
}

func TestTxnPutsAndDeletesReturnPrevKV(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	f.put("b", "2")
	resp, err := f.client.Txn(f.ctx).Then(
		clientv3.OpPut(f.key("a"), "3", clientv3.WithPrevKV()), clientv3.OpDelete(f.key("b"), clientv3.WithPrevKV()),
	).Commit()
	f.ok(err)
	f.is("put", string(resp.Responses[0].GetResponsePut().PrevKv.Value), "1")
	f.is("delete", values(resp.Responses[1].GetResponseDeleteRange().PrevKvs), "2")
}

func TestNestedTxnsChooseTheirOwnBranches(t *testing.T) {
	f := start(t)
	before := f.put("a", "1")
	inner := clientv3.OpTxn([]clientv3.Cmp{clientv3util.KeyMissing(f.key("a"))},
		[]clientv3.Op{clientv3.OpPut(f.key("b"), "then")},
		[]clientv3.Op{clientv3.OpPut(f.key("b"), "else"), clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut(f.key("c"), "deep")}, nil)})
	resp, err := f.client.Txn(f.ctx).Then(clientv3.OpPut(f.key("d"), "outer"), inner).Commit()
	f.ok(err)
	f.is("revision", resp.Header.Revision, before+1)
	nested := resp.Responses[1].GetResponseTxn()
	f.is("inner succeeded", nested.Succeeded, false)
	f.is("inner responses", len(nested.Responses), 2)
	f.is("deepest succeeded", nested.Responses[1].GetResponseTxn().Succeeded, true)
	f.is("values", values(f.get("", clientv3.WithPrefix()).Kvs), "1 else deep outer")
	f.is("one revision", f.one("c").ModRevision, before+1)
}

func TestNestedComparesSeeTheStateBeforeTheTxn(t *testing.T) {
	f := start(t)
	inner := clientv3.OpTxn([]clientv3.Cmp{clientv3util.KeyExists(f.key("a"))},
		[]clientv3.Op{clientv3.OpPut(f.key("seen"), "yes")}, []clientv3.Op{clientv3.OpPut(f.key("seen"), "no")})
	_, err := f.client.Txn(f.ctx).Then(clientv3.OpPut(f.key("a"), "1"), inner).Commit()
	f.ok(err)
	f.is("seen", string(f.one("seen").Value), "no")
}

func TestDuplicateKeysInATxnAreRejected(t *testing.T) {
	f := start(t)
	a, b := f.key("a"), f.key("b")
	put := func(key string) clientv3.Op { return clientv3.OpPut(key, "v") }
	nest := func(then, otherwise []clientv3.Op) clientv3.Op { return clientv3.OpTxn(nil, then, otherwise) }
	cases := []struct {
		name     string
		rejected bool
		ops      []clientv3.Op
	}{
		{"put twice", true, []clientv3.Op{put(a), put(a)}},
		{"put then delete", true, []clientv3.Op{put(a), clientv3.OpDelete(a)}},
		{"delete then put", true, []clientv3.Op{clientv3.OpDelete(a), put(a)}},
		{"put in a deleted range", true, []clientv3.Op{clientv3.OpDelete(f.prefix, clientv3.WithPrefix()), put(a)}},
		{"put outside a deleted range", false, []clientv3.Op{clientv3.OpDelete(a, clientv3.WithRange(b)), put(b)}},
		{"delete twice", false, []clientv3.Op{clientv3.OpDelete(a), clientv3.OpDelete(f.prefix, clientv3.WithPrefix())}},
		{"two keys", false, []clientv3.Op{put(a), put(b)}},
		{"put and nested put", true, []clientv3.Op{put(a), nest([]clientv3.Op{put(a)}, nil)}},
		{"put and nested delete", true, []clientv3.Op{put(a), nest([]clientv3.Op{clientv3.OpDelete(a)}, nil)}},
		{"delete and nested put", true, []clientv3.Op{clientv3.OpDelete(a), nest([]clientv3.Op{put(a)}, nil)}},
		{"two nested puts", true, []clientv3.Op{nest([]clientv3.Op{put(a)}, nil), nest(nil, []clientv3.Op{put(a)})}},
		{"both branches of one nested txn", false, []clientv3.Op{nest([]clientv3.Op{put(a)}, []clientv3.Op{put(a)})}},
		{"put and get", false, []clientv3.Op{put(a), clientv3.OpGet(a)}},
	}
	for _, c := range cases {
		_, err := f.client.Txn(f.ctx).Then(c.ops...).Commit()
		if c.rejected {
			if err != rpctypes.ErrDuplicateKey {
				f.Fatalf("%s: error is %v, want %v", c.name, err, rpctypes.ErrDuplicateKey)
			}
		} else if err != nil {
			f.Fatalf("%s: %v", c.name, err)
		}
	}
}

func TestTwoBranchesOfATxnMayPutTheSameKey(t *testing.T) {
	f := start(t)
	_, err := f.client.Txn(f.ctx).Then(clientv3.OpPut(f.key("a"), "1")).Else(clientv3.OpPut(f.key("a"), "2")).Commit()
	f.ok(err)
}

func TestDuplicateKeysInTheBranchNotTakenAreRejectedToo(t *testing.T) {
	f := start(t)
	_, err := f.client.Txn(f.ctx).Else(clientv3.OpPut(f.key("a"), "1"), clientv3.OpPut(f.key("a"), "2")).Commit()
	f.fails(err, rpctypes.ErrDuplicateKey)
}

func manyPuts(f *fixture, count int) []clientv3.Op {
	ops := make([]clientv3.Op, count)
	for i := range ops {
		ops[i] = clientv3.OpPut(f.key(fmt.Sprintf("k%03d", i)), "v")
	}
	return ops
}

func TestTxnAllowsAtMost128Operations(t *testing.T) {
	f := start(t)
	_, err := f.client.Txn(f.ctx).Then(manyPuts(f, 128)...).Commit()
	f.ok(err)
	f.is("count", f.get("", clientv3.WithPrefix(), clientv3.WithCountOnly()).Count, int64(128))
	_, err = f.client.Txn(f.ctx).Then(manyPuts(f, 129)...).Commit()
	f.fails(err, rpctypes.ErrTooManyOps)
	_, err = f.client.Txn(f.ctx).Else(manyPuts(f, 129)...).Commit()
	f.fails(err, rpctypes.ErrTooManyOps)
	compares := make([]clientv3.Cmp, 129)
	for i := range compares {
		compares[i] = clientv3util.KeyMissing(f.key("x"))
	}
	_, err = f.client.Txn(f.ctx).If(compares...).Commit()
	f.fails(err, rpctypes.ErrTooManyOps)
}

func TestTxnOperationWithoutAKeyIsRejected(t *testing.T) {
	f := start(t)
	_, err := f.client.Txn(f.ctx).Then(clientv3.OpPut("", "v")).Commit()
	f.fails(err, rpctypes.ErrEmptyKey)
	_, err = f.rawKV().Txn(f.ctx, &pb.TxnRequest{Compare: []*pb.Compare{{}}})
	f.fails(err, rpctypes.ErrGRPCEmptyKey)
	_, err = f.rawKV().Txn(f.ctx, &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{}}}}})
	f.fails(err, rpctypes.ErrGRPCEmptyKey)
}

func TestTxnOperationWithoutARequestIsRejected(t *testing.T) {
	f := start(t)
	_, err := f.rawKV().Txn(f.ctx, &pb.TxnRequest{Success: []*pb.RequestOp{{}}})
	f.fails(err, rpctypes.ErrGRPCKeyNotFound)
}

func TestTxnWritesNothingIfAPutUsesAnUnknownLease(t *testing.T) {
	f := start(t)
	before := f.put("a", "1")
	_, err := f.client.Txn(f.ctx).Then(clientv3.OpPut(f.key("b"), "1"), clientv3.OpPut(f.key("c"), "1", clientv3.WithLease(0x7ead))).Commit()
	f.fails(err, rpctypes.ErrLeaseNotFound)
	after := f.get("", clientv3.WithPrefix())
	f.is("keys", f.names(after.Kvs), "a")
	f.is("revision", after.Header.Revision, before)
}

func TestTxnWritesNothingIfItReadsAFutureRevision(t *testing.T) {
	f := start(t)
	before := f.put("a", "1")
	_, err := f.client.Txn(f.ctx).Then(clientv3.OpPut(f.key("b"), "1"), clientv3.OpGet(f.key("a"), clientv3.WithRev(before+1000))).Commit()
	f.fails(err, rpctypes.ErrFutureRev)
	f.is("count", f.get("b").Count, int64(0))
}

func TestTxnWritesNothingIfIgnoreValueTargetsAMissingKey(t *testing.T) {
	f := start(t)
	_, err := f.client.Txn(f.ctx).Then(clientv3.OpPut(f.key("b"), "1"), clientv3.OpPut(f.key("missing"), "", clientv3.WithIgnoreValue())).Commit()
	f.fails(err, rpctypes.ErrKeyNotFound)
	f.is("count", f.get("b").Count, int64(0))
}

func TestOnlyOneOfManyRacingTxnsCreatesAKey(t *testing.T) {
	f := start(t)
	won := make(chan bool, 20)
	for i := range 20 {
		go func() {
			resp, err := f.client.Txn(f.ctx).If(clientv3util.KeyMissing(f.key("a"))).Then(clientv3.OpPut(f.key("a"), fmt.Sprint(i))).Commit()
			won <- err == nil && resp.Succeeded
		}()
	}
	winners := 0
	for range 20 {
		if <-won {
			winners++
		}
	}
	f.is("winners", winners, 1)
	f.is("version", f.one("a").Version, int64(1))
}
