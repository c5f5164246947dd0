package conformance

import (
	"context"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

func TestErrorsHaveEtcdsStatusCodeAndMessage(t *testing.T) {
	f := start(t)
	kv := f.rawKV()
	lease := pb.NewLeaseClient(f.client.ActiveConnection())
	key := []byte(f.key("a"))
	future := f.put("a", "1") + 1000
	nothing := func(_ any, err error) error { return err }
	cases := []struct {
		name string
		err  error
		code codes.Code
		text string
	}{
		{"range", nothing(kv.Range(f.ctx, &pb.RangeRequest{})), codes.InvalidArgument, "etcdserver: key is not provided"},
		{"put", nothing(kv.Put(f.ctx, &pb.PutRequest{})), codes.InvalidArgument, "etcdserver: key is not provided"},
		{"delete", nothing(kv.DeleteRange(f.ctx, &pb.DeleteRangeRequest{})), codes.InvalidArgument, "etcdserver: key is not provided"},
		{"ignore value", nothing(kv.Put(f.ctx, &pb.PutRequest{Key: []byte(f.key("x")), IgnoreValue: true})), codes.InvalidArgument, "etcdserver: key not found"},
		{"future read", nothing(kv.Range(f.ctx, &pb.RangeRequest{Key: key, Revision: future})), codes.OutOfRange, "etcdserver: mvcc: required revision is a future revision"},
		{"future compaction", nothing(kv.Compact(f.ctx, &pb.CompactionRequest{Revision: future})), codes.OutOfRange, "etcdserver: mvcc: required revision is a future revision"},
		{"unknown lease", nothing(kv.Put(f.ctx, &pb.PutRequest{Key: key, Lease: 0x7ead})), codes.NotFound, "etcdserver: requested lease not found"},
		{"revoke", nothing(lease.LeaseRevoke(f.ctx, &pb.LeaseRevokeRequest{ID: 0x7ead})), codes.NotFound, "etcdserver: requested lease not found"},
		{"long lease", nothing(lease.LeaseGrant(f.ctx, &pb.LeaseGrantRequest{TTL: 1 << 50})), codes.OutOfRange, "etcdserver: too large lease TTL"},
		{"empty operation", nothing(kv.Txn(f.ctx, &pb.TxnRequest{Failure: []*pb.RequestOp{{}}})), codes.InvalidArgument, "etcdserver: key not found"},
	}
	for _, c := range cases {
		got := status.Convert(c.err)
		if got.Code() != c.code || got.Message() != c.text {
			f.Errorf("%s: %s %q, want %s %q", c.name, got.Code(), got.Message(), c.code, c.text)
		}
	}
}

func TestUnknownMethodReturnsUnimplementedWithItsName(t *testing.T) {
	f := start(t)
	f.connect()
	err := f.client.ActiveConnection().Invoke(f.ctx, "/etcdserverpb.KV/Nonsense", &pb.RangeRequest{}, &pb.RangeResponse{})
	f.failsOnWire(err, codes.Unimplemented, "unknown method Nonsense for service etcdserverpb.KV")
}

func TestUnknownServiceReturnsUnimplementedWithItsName(t *testing.T) {
	f := start(t)
	f.connect()
	err := f.client.ActiveConnection().Invoke(f.ctx, "/nonsense.Service/Call", &pb.RangeRequest{}, &pb.RangeResponse{})
	f.failsOnWire(err, codes.Unimplemented, "unknown service nonsense.Service")
}

func TestMessageOverTheTransportLimitIsResourceExhausted(t *testing.T) {
	f := start(t)
	kv := f.rawKV()
	_, err := kv.Put(f.ctx, &pb.PutRequest{Key: []byte(f.key("a")), Value: []byte(strings.Repeat("x", 3<<20))})
	got := status.Convert(err)
	if got.Code() != codes.ResourceExhausted || !strings.Contains(got.Message(), "received message larger than max") {
		f.Fatalf("status is %s %q", got.Code(), got.Message())
	}
	_, err = kv.Put(f.ctx, &pb.PutRequest{Key: []byte(f.key("a")), Value: []byte("v")})
	f.ok(err)
}

func TestMalformedProtobufIsRejectedAndLaterCallsSucceed(t *testing.T) {
	f := start(t)
	f.connect()
	conn := f.client.ActiveConnection()
	err := conn.Invoke(f.ctx, "/etcdserverpb.KV/Put", []byte{0x0a, 0xff, 0xff, 0xff}, &pb.PutResponse{}, grpc.ForceCodec(bytesCodec{}))
	if status.Code(err) != codes.Internal {
		f.Fatalf("error is %v, want Internal", err)
	}
	f.put("a", "1")
}

// bytesCodec is a gRPC codec that sends a byte slice unchanged.
type bytesCodec struct{}

func (bytesCodec) Marshal(v any) ([]byte, error)      { return v.([]byte), nil }
func (bytesCodec) Unmarshal(data []byte, v any) error { return nil }
func (bytesCodec) Name() string                       { return "proto" }

func TestUnknownFieldsOfARequestAreIgnored(t *testing.T) {
	f := start(t)
	f.connect()
	key := f.key("a")
	message := append([]byte{0x0a, byte(len(key))}, key...)
	message = append(message, 0x12, 0x01, 'v')
	message = append(message, 0xfa, 0x3e, 0x03, 'n', 'e', 'w') // Field 1007 is unknown and has three bytes.
	err := f.client.ActiveConnection().Invoke(f.ctx, "/etcdserverpb.KV/Put", message, &pb.PutResponse{}, grpc.ForceCodec(bytesCodec{}))
	f.ok(err)
	f.is("value", string(f.one("a").Value), "v")
}

func TestCallWithACancelledContextFails(t *testing.T) {
	f := start(t)
	ctx, cancel := context.WithCancel(f.ctx)
	cancel()
	_, err := f.client.Put(ctx, f.key("a"), "1")
	f.fails(err, context.Canceled)
}

func TestAnyClientAPIVersionHeaderIsAccepted(t *testing.T) {
	f := start(t)
	kv := f.rawKV()
	ctx := metadata.AppendToOutgoingContext(f.ctx, "client-api-version", "99.1")
	_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte(f.key("a"))})
	f.ok(err)
}

func TestThousandConcurrentCallsFromOneClientSucceed(t *testing.T) {
	f := start(t)
	failures := make(chan error, 1000)
	for range 1000 {
		go func() {
			_, err := f.client.Put(f.ctx, f.key("a"), "1")
			failures <- err
		}()
	}
	for range 1000 {
		f.ok(<-failures)
	}
	f.is("version", f.one("a").Version, int64(1000))
}

func TestClientWithKeepAlivePingsEnabledIsServed(t *testing.T) {
	f := start(t)
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{f.endpoint}, DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: time.Second, PermitWithoutStream: false,
	})
	f.ok(err)
	defer client.Close()
	for range 3 {
		_, err := client.Put(f.ctx, f.key("a"), "1")
		f.ok(err)
		time.Sleep(200 * time.Millisecond)
	}
}
