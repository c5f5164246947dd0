package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// firstRevision is the revision of the store before any test ran.
var firstRevision int64

var serverVersion string

var caseNumber atomic.Int64

// serverEndpoints returns the comma-separated endpoints in METASTORE_ENDPOINT. They must belong to one cluster.
func serverEndpoints() []string {
	return strings.Split(os.Getenv("METASTORE_ENDPOINT"), ",")
}

func TestMain(m *testing.M) {
	endpoint := serverEndpoints()[0]
	if endpoint == "" {
		fmt.Fprintln(os.Stderr, "METASTORE_ENDPOINT is not set; set it to the host:port of the server to test")
		os.Exit(2)
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: serverEndpoints(), DialTimeout: 5 * time.Second, Logger: zap.NewNop()})
	if err != nil {
		fmt.Fprintln(os.Stderr, "cannot create a client:", err)
		os.Exit(2)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	state, err := client.Status(ctx, endpoint)
	cancel()
	if err != nil {
		fmt.Fprintln(os.Stderr, "the Status call to", endpoint, "failed:", err)
		os.Exit(2)
	}
	firstRevision, serverVersion = state.Header.Revision, state.Version
	_ = client.Close()
	os.Exit(m.Run())
}

// fixture gives one test its own client, a unique key prefix and assertion helpers.
type fixture struct {
	*testing.T
	ctx      context.Context
	client   *clientv3.Client
	endpoint string
	prefix   string
}

func start(t *testing.T) *fixture {
	t.Helper()
	return startAt(t, serverEndpoints())
}

// startAtOneMember connects to a single member, for tests whose serializable reads must see their own writes.
func startAtOneMember(t *testing.T) *fixture {
	t.Helper()
	return startAt(t, serverEndpoints()[:1])
}

func startAt(t *testing.T, endpoints []string) *fixture {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: 5 * time.Second, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	// The limit only ends a test that hangs. Some tests make over a thousand writes in sequence.
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(func() {
		cancel()
		_ = client.Close()
	})
	prefix := fmt.Sprintf("c%d-%x/", caseNumber.Add(1), time.Now().UnixNano())
	return &fixture{T: t, ctx: ctx, client: client, endpoint: endpoints[0], prefix: prefix}
}

// secondClient returns another client with a separate connection.
func (f *fixture) secondClient() *clientv3.Client {
	f.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: serverEndpoints(), DialTimeout: 5 * time.Second, Logger: zap.NewNop()})
	f.ok(err)
	f.Cleanup(func() { _ = client.Close() })
	return client
}

// requireVersion skips the test if the server is older than major.minor. what names the feature that the test needs.
func (f *fixture) requireVersion(major, minor int, what string) {
	f.Helper()
	parts := strings.SplitN(serverVersion, ".", 3)
	gotMajor, errMajor := strconv.Atoi(parts[0])
	gotMinor := 0
	var errMinor error
	if len(parts) > 1 {
		gotMinor, errMinor = strconv.Atoi(parts[1])
	}
	if errMajor != nil || errMinor != nil {
		f.Fatalf("cannot parse the server's version %q", serverVersion)
	}
	if gotMajor < major || (gotMajor == major && gotMinor < minor) {
		f.Skipf("%s requires version %d.%d, but the server is %s", what, major, minor, serverVersion)
	}
}

func (f *fixture) key(name string) string { return f.prefix + name }

func (f *fixture) ok(err error) {
	f.Helper()
	if err != nil {
		f.Fatalf("unexpected error: %v", err)
	}
}

// fails asserts that err matches want, which is usually an error value from rpctypes.
func (f *fixture) fails(err, want error) {
	f.Helper()
	if !errors.Is(err, want) {
		f.Fatalf("error is %v, want %v", err, want)
	}
}

// failsOnWire asserts the gRPC status code and message of a call that bypasses clientv3's error mapping.
func (f *fixture) failsOnWire(err error, code codes.Code, text string) {
	f.Helper()
	got := status.Convert(err)
	if got.Code() != code || got.Message() != text {
		f.Fatalf("status is %s %q, want %s %q", got.Code(), got.Message(), code, text)
	}
}

func (f *fixture) is(what string, got, want any) {
	f.Helper()
	if fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", want) {
		f.Fatalf("%s is %#v, want %#v", what, got, want)
	}
}

func (f *fixture) put(name, value string, opts ...clientv3.OpOption) int64 {
	f.Helper()
	resp, err := f.client.Put(f.ctx, f.key(name), value, opts...)
	f.ok(err)
	return resp.Header.Revision
}

func (f *fixture) get(name string, opts ...clientv3.OpOption) *clientv3.GetResponse {
	f.Helper()
	resp, err := f.client.Get(f.ctx, f.key(name), opts...)
	f.ok(err)
	return resp
}

// one runs a Get and returns its key-value pair. It fails the test unless there is exactly one.
func (f *fixture) one(name string, opts ...clientv3.OpOption) *mvccpb.KeyValue {
	f.Helper()
	resp := f.get(name, opts...)
	if len(resp.Kvs) != 1 {
		f.Fatalf("%s has %d key values, want 1", name, len(resp.Kvs))
	}
	return resp.Kvs[0]
}

func (f *fixture) del(name string, opts ...clientv3.OpOption) *clientv3.DeleteResponse {
	f.Helper()
	resp, err := f.client.Delete(f.ctx, f.key(name), opts...)
	f.ok(err)
	return resp
}

func (f *fixture) lease(ttlSeconds int64) clientv3.LeaseID {
	f.Helper()
	resp, err := f.client.Grant(f.ctx, ttlSeconds)
	f.ok(err)
	f.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, _ = f.client.Revoke(ctx, resp.ID)
	})
	return resp.ID
}

// names returns the keys without the test's prefix, separated by spaces.
func (f *fixture) names(kvs []*mvccpb.KeyValue) string {
	names := make([]string, 0, len(kvs))
	for _, kv := range kvs {
		names = append(names, strings.TrimPrefix(string(kv.Key), f.prefix))
	}
	return strings.Join(names, " ")
}

func values(kvs []*mvccpb.KeyValue) string {
	out := make([]string, 0, len(kvs))
	for _, kv := range kvs {
		out = append(out, string(kv.Value))
	}
	return strings.Join(out, " ")
}

// rawKV returns the generated gRPC stub, for invalid requests that clientv3 would not send.
func (f *fixture) rawKV() pb.KVClient {
	f.connect()
	return pb.NewKVClient(f.client.ActiveConnection())
}

func (f *fixture) connect() {
	f.Helper()
	_, err := f.client.Get(f.ctx, f.key("connect"))
	f.ok(err)
}

// eventually polls until the condition holds, and fails the test if that takes longer than limit.
func (f *fixture) eventually(what string, limit time.Duration, condition func() bool) {
	f.Helper()
	deadline := time.Now().Add(limit)
	for !condition() {
		if time.Now().After(deadline) {
			f.Fatalf("timed out after %s waiting for: %s", limit, what)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
