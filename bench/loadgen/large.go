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

// putAndCompact runs puts in a closed loop and compacts after every bytesPerCompaction bytes. Without compaction, large
// values would fill the storage quota within seconds.
func putAndCompact(s settings, connections []*grpc.ClientConn) (result, error) {
	s.workload = "put"
	prepare, err := workload(s)
	if err != nil {
		return result{}, err
	}
	due := make(chan struct{}, 1)
	compacted := make(chan error)
	go func() {
		var err error
		for range due {
			if err == nil {
				err = compact(context.Background(), connections[0], false)
			}
		}
		compacted <- err
	}()
	var puts atomic.Int64
	r, err := closedLoop(s, connections, func(ctx context.Context, connection *grpc.ClientConn, worker int) (caller, error) {
		put, err := prepare(ctx, connection, worker)
		return func(serial int) error {
			err := put(serial)
			if err == nil && puts.Add(1)%int64(bytesPerCompaction/s.valueSize) == 0 {
				due <- struct{}{}
			}
			return err
		}, err
	})
	close(due)
	if err == nil {
		err = <-compacted
	}
	return r, err
}
