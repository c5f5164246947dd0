package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// By default, this many callers share a connection, so that a single socket is not the bottleneck.
const callersPerConnection = 20

const defaultConnectionsMax = 50

const connectTime = 30 * time.Second

// dial opens the connections and waits until they are ready.
func dial(s settings) ([]*grpc.ClientConn, error) {
	callers := max(s.clients, s.watchers)
	endpoints := strings.Split(s.endpoint, ",")
	count := s.connections
	if count == 0 {
		count = min(defaultConnectionsMax, (callers+callersPerConnection-1)/callersPerConnection)
	}
	// Endpoints are used round-robin. Each one gets a connection.
	count = max(count, len(endpoints))
	transport, err := transportOf(s)
	if err != nil {
		return nil, err
	}
	connections := make([]*grpc.ClientConn, count)
	for i := range connections {
		connection, err := grpc.NewClient(endpoints[i%len(endpoints)],
			grpc.WithTransportCredentials(transport),
			// Retries would hide failures, and buffering requests for a retry costs CPU.
			grpc.WithDisableRetry(),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30), grpc.ForceCodecV2(rawCodec{})))
		if err != nil {
			return nil, err
		}
		connections[i] = connection
	}
	return connections, connected(connections)
}

// connected waits until all connections are ready, so that their setup does not count toward any request's latency.
func connected(connections []*grpc.ClientConn) error {
	ctx, cancel := context.WithTimeout(context.Background(), connectTime)
	defer cancel()
	for _, connection := range connections {
		connection.Connect()
	}
	for _, connection := range connections {
		for state := connection.GetState(); state != connectivity.Ready; state = connection.GetState() {
			if !connection.WaitForStateChange(ctx, state) {
				return fmt.Errorf("no connection to %s within %s", connection.Target(), connectTime)
			}
		}
	}
	return nil
}
