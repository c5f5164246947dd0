package main

import (
	"context"
	"fmt"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

const (
	// scanPageKeys is the limit of each request of a filtered scan.
	scanPageKeys = 1024
	// scanSecondsMax limits the time for which a filtered scan is repeated.
	scanSecondsMax = 1
	// settleSecondsMax is the time that a server gets to finish the work that it deferred after a write.
	settleSecondsMax = 1
)

// deletePrefix writes s.keys keys and measures the request that deletes them. The server's CPU time also covers a put
// after the delete and a pause, because a server may respond before it has written the deletions to its database.
func deletePrefix(s settings, connections []*grpc.ClientConn) (result, error) {
	ctx := context.Background()
	settle := seconds(min(s.seconds, settleSecondsMax))
	if err := preload(s, connections); err != nil {
		return result{}, err
	}
	time.Sleep(settle)
	var measured period
	deleted := integer{field: 2}
	all := &pb.DeleteRangeRequest{Key: []byte(keyPrefix), RangeEnd: []byte(prefixEnd)}
	measured.begin()
	if err := invoke(ctx, connections[0], "/etcdserverpb.KV/DeleteRange", all, &deleted); err != nil {
		return result{}, err
	}
	measured.stopClock()
	if deleted.value != int64(s.keys) {
		return result{}, fmt.Errorf("the request deleted %d keys, expected %d", deleted.value, s.keys)
	}
	if err := invoke(ctx, connections[0], "/etcdserverpb.KV/Put", &pb.PutRequest{Key: []byte("deleted")}, discard{}); err != nil {
		return result{}, err
	}
	time.Sleep(settle)
	measured.announceEnd()
	return measured.result(s, [][]int64{{measured.elapsed.Microseconds()}}), nil
}

// filteredScan repeatedly reads all keys in pages, with a revision filter that every key passes. The result counts whole scans.
func filteredScan(s settings, connections []*grpc.ClientConn) (result, error) {
	ctx := context.Background()
	var current page
	if err := invoke(ctx, connections[0], rangeMethod, &pb.RangeRequest{Key: keyOf(0)}, &current); err != nil {
		return result{}, err
	}
	var measured period
	var latencies []int64
	measured.begin()
	for len(latencies) == 0 || time.Since(measured.began) < seconds(min(s.seconds, scanSecondsMax)) {
		began := time.Now()
		if err := scanInPages(ctx, connections[0], s.keys, current.revision); err != nil {
			return result{}, err
		}
		latencies = append(latencies, time.Since(began).Microseconds())
	}
	measured.end()
	return measured.result(s, [][]int64{latencies}), nil
}

func scanInPages(ctx context.Context, connection *grpc.ClientConn, keys int, modRevisionMax int64) error {
	request := &pb.RangeRequest{
		Key: []byte(keyPrefix), RangeEnd: []byte(prefixEnd), Limit: scanPageKeys, MaxModRevision: modRevisionMax, Serializable: true,
	}
	for remaining := keys; remaining > 0; remaining -= scanPageKeys {
		var got page
		if err := invoke(ctx, connection, rangeMethod, request, &got); err != nil {
			return err
		}
		if len(got.records) != min(remaining, scanPageKeys) || got.count != remaining || got.more != (remaining > scanPageKeys) {
			return fmt.Errorf("with %d keys left, a page has %d keys, count %d and more %t", remaining, len(got.records), got.count, got.more)
		}
		request.Key = append(got.lastKey, 0)
	}
	return nil
}
