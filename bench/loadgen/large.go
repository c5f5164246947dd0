package main

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

const (
	// largeValueBytes is the size from which values consist of random bytes, so that no layer can compress them.
	largeValueBytes = 1024
	// bytesPerCompaction limits the history that the put-compacting workload accumulates.
	bytesPerCompaction = 64 << 20
)

func valueOf(size int) []byte {
	if size < largeValueBytes {
		return bytes.Repeat([]byte("v"), size)
	}
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	return value
}

// compact discards all history.
func compact(ctx context.Context, connection *grpc.ClientConn, isPhysical bool) error {
	var current page
	if err := invoke(ctx, connection, rangeMethod, &pb.RangeRequest{Key: keyOf(0), KeysOnly: true}, &current); err != nil {
		return err
	}
	return invoke(ctx, connection, compactMethod, &pb.CompactionRequest{Revision: current.revision, Physical: isPhysical}, discard{})
}

// compacting makes the callers of puts start a compaction after every bytesPerCompaction bytes. Without compaction, large
// values would fill the storage quota within seconds. The next put reports a compaction that has failed.
func compacting(s settings, prepare makeCaller) makeCaller {
	var puts atomic.Int64
	var failure atomic.Pointer[error]
	due := make(chan *grpc.ClientConn, 1)
	go func() {
		for connection := range due {
			if err := compact(context.Background(), connection, false); err != nil {
				failure.Store(&err)
			}
		}
	}()
	return func(ctx context.Context, connection *grpc.ClientConn, worker int) (caller, error) {
		put, err := prepare(ctx, connection, worker)
		return func(serial int) error {
			if err := failure.Swap(nil); err != nil {
				return *err
			}
			if puts.Add(1)%int64(bytesPerCompaction/s.valueSize) == 0 {
				due <- connection
			}
			return put(serial)
		}, err
	}
}
