package main

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

var bidiStream = &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}

// keepAlive grants a lease and opens a keep-alive stream for one client. Each call is one round trip on the stream.
func keepAlive(ctx context.Context, connection *grpc.ClientConn, _ int) (caller, error) {
	grant, err := proto.Marshal(&pb.LeaseGrantRequest{TTL: leaseTTLSeconds})
	if err != nil {
		return nil, err
	}
	lease := &integer{field: 2}
	if err := connection.Invoke(ctx, "/etcdserverpb.Lease/LeaseGrant", grant, lease); err != nil {
		return nil, err
	}
	request, err := proto.Marshal(&pb.LeaseKeepAliveRequest{ID: lease.value})
	if err != nil {
		return nil, err
	}
	stream, err := connection.NewStream(ctx, bidiStream, "/etcdserverpb.Lease/LeaseKeepAlive")
	if err != nil {
		return nil, err
	}
	var sent any = request
	ttl := &integer{field: 3}
	return func(int) error {
		if err := stream.SendMsg(sent); err != nil {
			return err
		}
		if err := stream.RecvMsg(ttl); err != nil {
			return err
		}
		if ttl.value != leaseTTLSeconds {
			return fmt.Errorf("expected a TTL of %d s after keep-alive, got %d", leaseTTLSeconds, ttl.value)
		}
		return nil
	}, nil
}
