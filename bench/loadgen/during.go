package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
)

// readInterval is the time between two gets that run concurrently with a long operation.
const readInterval = time.Millisecond

// compactedKeys is the number of old versions that a compaction removes.
const compactedKeys = 30_000

// readsDuring sends gets at a fixed rate while a long operation runs on another connection. A list or a backup is repeated
// for s.seconds. A compaction runs once, after compactedKeys keys have been overwritten. The result counts the long operations, and
// its latencies are those of the gets, from their scheduled send time.
func readsDuring(s settings, connections []*grpc.ClientConn) (result, error) {
	ctx := context.Background()
	others, err := dial(s)
	if err != nil {
		return result{}, err
	}
	var operation func() error
	switch s.workload {
	case "during-list":
		operation = func() error { return listAll(ctx, others[0], s.keys) }
	case "during-backup":
		operation = func() error { return backUp(ctx, others[0], s.keys) }
	case "during-compaction":
		operation = func() error { return compact(ctx, others[0], true) }
		s.seconds = 0
		overwritten := s
		overwritten.keys = min(s.keys, compactedKeys)
		if err := preload(overwritten, others); err != nil {
			return result{}, err
		}
	default:
		return result{}, fmt.Errorf("unknown workload %q", s.workload)
	}
	var measured period
	var operations int64
	finished := make(chan error, 1)
	measured.begin()
	go func() {
		var err error
		for err == nil && (operations == 0 || time.Since(measured.began) < seconds(s.seconds)) {
			err = operation()
			operations++
		}
		measured.end()
		finished <- err
	}()
	var failed failures
	var latencies []int64
	var lock sync.Mutex
	var group sync.WaitGroup
	for serial := 0; serial == 0 || !measured.stopped.Load(); serial++ {
		due := measured.began.Add(time.Duration(serial) * readInterval)
		time.Sleep(time.Until(due))
		group.Go(func() {
			var found page
			err := invoke(ctx, connections[0], rangeMethod, &pb.RangeRequest{Key: keyOf(scatter(0, serial, s.keys))}, &found)
			if err != nil || len(found.records) != 1 {
				failed.add(fmt.Errorf("a get returned %d keys (error: %v)", len(found.records), err))
				return
			}
			lock.Lock()
			defer lock.Unlock()
			latencies = append(latencies, time.Since(due).Microseconds())
		})
	}
	group.Wait()
	err = <-finished
	r := failed.addTo(measured.result(s, [][]int64{latencies}))
	r.Count = operations
	return r, err
}

func listAll(ctx context.Context, connection *grpc.ClientConn, keys int) error {
	got := &occurrences{field: 2}
	err := invoke(ctx, connection, rangeMethod, &pb.RangeRequest{Key: []byte(keyPrefix), RangeEnd: []byte(prefixEnd)}, got)
	if err == nil && got.count != keys {
		return fmt.Errorf("the list has %d keys, expected %d", got.count, keys)
	}
	return err
}

// backupBytes sums the sizes of the blobs in SnapshotResponses.
type backupBytes int

func (b *backupBytes) receive(message []byte) error {
	return fields(message, func(field protowire.Number, blob []byte, _ uint64) {
		if field == 3 {
			*b += backupBytes(len(blob))
		}
	})
}

// backUp downloads and discards a backup.
func backUp(ctx context.Context, connection *grpc.ClientConn, keys int) error {
	stream, err := connection.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/etcdserverpb.Maintenance/Snapshot")
	if err != nil {
		return err
	}
	var received backupBytes
	for err = stream.SendMsg([]byte{}); err == nil; {
		err = stream.RecvMsg(&received)
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	if int(received) < keys*len(keyOf(0)) {
		return fmt.Errorf("a backup of %d bytes is too small for %d keys", received, keys)
	}
	return nil
}
