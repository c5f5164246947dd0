package main

import (
	"context"
	"sync"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

// A transaction of the preload has at most this many keys and this many bytes of values.
const (
	preloadKeysMax  = 100
	preloadBytesMax = 1_000_000
)

// preload writes every key once, using all clients concurrently.
func preload(s settings, connections []*grpc.ClientConn) error {
	value := valueOf(s.valueSize)
	batch := max(1, min(preloadKeysMax, preloadBytesMax/s.valueSize))
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	var next atomic.Int64
	var group sync.WaitGroup
	for worker := range s.clients {
		group.Go(func() {
			connection := connections[worker%len(connections)]
			for ctx.Err() == nil {
				first := int(next.Add(int64(batch))) - batch
				if first >= s.keys {
					return
				}
				if err := putAll(ctx, connection, first, min(first+batch, s.keys), value); err != nil {
					cancel(err)
				}
			}
		})
	}
	group.Wait()
	return context.Cause(ctx)
}

func putAll(ctx context.Context, connection *grpc.ClientConn, from, to int, value []byte) error {
	txn := &pb.TxnRequest{}
	for index := from; index < to; index++ {
		put := &pb.PutRequest{Key: keyOf(index), Value: value}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	encoded, err := proto.Marshal(txn)
	if err != nil {
		return err
	}
	return connection.Invoke(ctx, "/etcdserverpb.KV/Txn", encoded, discard{})
}
