// Runs the gRPC interoperability cases with grpc-go. ../README.md describes what each case checks.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

// caseLimit is the timeout of one case.
const caseLimit = 90 * time.Second

// target is one port of the server (plaintext or TLS), with the connection that all cases share.
type target struct {
	name        string
	endpoint    string
	credentials credentials.TransportCredentials
	*clients
	// Local ports of the connections to the server, recorded during the first case.
	ports []int
}

// clients holds the stubs of etcd's services for one connection.
type clients struct {
	conn        *grpc.ClientConn
	kv          pb.KVClient
	watch       pb.WatchClient
	lease       pb.LeaseClient
	maintenance pb.MaintenanceClient
}

func (t *target) dial(options ...grpc.DialOption) *clients {
	options = append([]grpc.DialOption{
		grpc.WithTransportCredentials(t.credentials),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1 << 30)),
	}, options...)
	conn, err := grpc.NewClient("passthrough:///"+t.endpoint, options...)
	if err != nil {
		panic(err)
	}
	return &clients{conn, pb.NewKVClient(conn), pb.NewWatchClient(conn), pb.NewLeaseClient(conn), pb.NewMaintenanceClient(conn)}
}

func (t *target) key(parts ...any) []byte {
	return []byte("go/" + t.name + "/" + fmt.Sprint(parts...))
}

// connectedPorts returns the local ports of all established connections to the server. It requires Linux's /proc.
func (t *target) connectedPorts() []int {
	server, _ := strconv.Atoi(t.endpoint[strings.LastIndex(t.endpoint, ":")+1:])
	var ports []int
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, _ := os.ReadFile(table)
		for _, line := range strings.Split(string(text), "\n") {
			fields := strings.Fields(line)
			if len(fields) > 3 && fields[3] == "01" && portOf(fields[2]) == server {
				ports = append(ports, portOf(fields[1]))
			}
		}
	}
	slices.Sort(ports)
	return ports
}

func portOf(address string) int {
	port, err := strconv.ParseInt(address[strings.LastIndex(address, ":")+1:], 16, 32)
	if err != nil {
		return -1
	}
	return int(port)
}

func ca() *x509.CertPool {
	pem, err := os.ReadFile(os.Getenv("METASTORE_AUTHORITY"))
	if err != nil {
		panic(err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		panic("the file named by METASTORE_AUTHORITY contains no certificate")
	}
	return pool
}

func main() {
	targets := []*target{
		{name: "plain", endpoint: os.Getenv("METASTORE_PLAIN"), credentials: insecure.NewCredentials()},
		{name: "tls", endpoint: os.Getenv("METASTORE_TLS")},
	}
	if targets[1].endpoint != "" {
		targets[1].credentials = credentials.NewTLS(&tls.Config{RootCAs: ca()})
	}
	passed, failed := 0, 0
	for _, t := range targets {
		if t.endpoint == "" {
			continue
		}
		t.clients = t.dial()
		for _, c := range cases {
			if err := runCase(t, c.run); err != nil {
				failed++
				fmt.Printf("not ok %s: %s: %s\n", t.name, c.name, strings.ReplaceAll(err.Error(), "\n", " "))
			} else {
				passed++
				fmt.Printf("ok %s: %s\n", t.name, c.name)
			}
		}
		t.conn.Close()
	}
	fmt.Printf("grpc-stack: grpc-go %s\n%d passed, %d failed\n", grpc.Version, passed, failed)
	if failed > 0 || passed == 0 {
		os.Exit(1)
	}
}

func runCase(t *target, run func(context.Context, *target) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), caseLimit)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- run(ctx, t) }()
	select {
	case err := <-done:
		return err
	case <-time.After(caseLimit + 5*time.Second):
		return fmt.Errorf("timed out")
	}
}

// all makes n concurrent calls of a function and returns the first error.
func all(n int, run func(i int) error) error {
	results := make(chan error, n)
	for i := range n {
		go func() { results <- run(i) }()
	}
	var first error
	for range n {
		if err := <-results; err != nil && first == nil {
			first = err
		}
	}
	return first
}

// expectStatus returns an error unless err has this status code and a message that contains text.
func expectStatus(err error, code codes.Code, text string) error {
	if status.Code(err) != code || !strings.Contains(status.Convert(err).Message(), text) {
		return fmt.Errorf("expected %s %q, got %w", code, text, orOK(err))
	}
	return nil
}

func orOK(err error) error {
	if err == nil {
		return fmt.Errorf("OK")
	}
	return err
}

// filled returns size pseudorandom bytes that are determined by seed.
func filled(size int, seed int) []byte {
	value := make([]byte, size)
	state := uint32(seed)*2654435761 + 1
	for i := range value {
		state = state*1664525 + 1013904223
		value[i] = byte(state >> 24)
	}
	return value
}

func prefixEnd(prefix []byte) []byte {
	end := slices.Clone(prefix)
	end[len(end)-1]++
	return end
}
