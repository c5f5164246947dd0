package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// certificateUser is the common name of the benchmark's certificate, and therefore the user of its requests.
const certificateUser = "localhost"

// transportOf selects plaintext, TLS or mutual TLS.
func transportOf(s settings) (credentials.TransportCredentials, error) {
	if s.ca == "" {
		return insecure.NewCredentials(), nil
	}
	if s.cert == "" {
		return credentials.NewClientTLSFromFile(s.ca, "")
	}
	certificate, err := tls.LoadX509KeyPair(s.cert, s.key)
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(s.ca)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return credentials.NewTLS(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{certificate}}), nil
}

// enableAuth enables authentication and grants certificateUser access to the benchmark's keys. Unless isRoot is set, the
// user is not root, so the server checks the permissions of every request.
func enableAuth(connection *grpc.ClientConn, isRoot bool) error {
	ctx := context.Background()
	noPassword := &authpb.UserAddOptions{NoPassword: true}
	permission := &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: []byte(keyPrefix), RangeEnd: []byte(prefixEnd)}
	role := "bench"
	if isRoot {
		role = "root"
	}
	for _, step := range []struct {
		method  string
		request proto.Message
	}{
		{"UserAdd", &pb.AuthUserAddRequest{Name: "root", Options: noPassword}},
		{"RoleAdd", &pb.AuthRoleAddRequest{Name: "root"}},
		{"UserGrantRole", &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}},
		{"UserAdd", &pb.AuthUserAddRequest{Name: certificateUser, Options: noPassword}},
		{"RoleAdd", &pb.AuthRoleAddRequest{Name: "bench"}},
		{"RoleGrantPermission", &pb.AuthRoleGrantPermissionRequest{Name: "bench", Perm: permission}},
		{"UserGrantRole", &pb.AuthUserGrantRoleRequest{User: certificateUser, Role: role}},
		{"AuthEnable", &pb.AuthEnableRequest{}},
	} {
		if err := invoke(ctx, connection, "/etcdserverpb.Auth/"+step.method, step.request, discard{}); err != nil {
			return fmt.Errorf("%s: %w", step.method, err)
		}
	}
	err := invoke(ctx, connection, "/etcdserverpb.Auth/UserList", &pb.AuthUserListRequest{}, discard{})
	if !isRoot && status.Code(err) != codes.PermissionDenied {
		return fmt.Errorf("expected PermissionDenied for a request that needs the root role, got %v", err)
	}
	return nil
}
