// Package authentication tests that the watches of etcd's Go client outlast changes to authentication.
//
// METASTORE_ENDPOINT (host:port) selects the server. Authentication must be disabled there, and its tokens must
// expire after two seconds. The tests add users, and enable authentication temporarily.
package authentication

import (
	"context"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const tokenLifetime = 2 * time.Second

// fixture has a root client, and a client for a user who may read the keys that start with the test's name.
type fixture struct {
	*testing.T
	ctx  context.Context
	root *clientv3.Client
	user *clientv3.Client
	// puts counts the writes to the test's key, and revision is that of the latest.
	puts     int
	revision int64
}

func start(t *testing.T) *fixture {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	f := &fixture{T: t, ctx: ctx}
	f.root = f.connect("root", "secret")
	if _, err := f.root.UserAdd(ctx, "root", "secret"); err == nil {
		f.ok(f.root.UserGrantRole(ctx, "root", "root"))
	}
	name := t.Name()
	f.ok(f.root.UserAdd(ctx, name, "secret"))
	f.ok(f.root.RoleAdd(ctx, name))
	f.ok(f.root.RoleGrantPermission(ctx, name, name, clientv3.GetPrefixRangeEnd(name), clientv3.PermissionType(clientv3.PermRead)))
	f.ok(f.root.UserGrantRole(ctx, name, name))
	f.user = f.connect(name, "secret")
	t.Cleanup(func() { f.ok(f.root.AuthDisable(ctx)) })
	return f
}

func (f *fixture) connect(user, password string) *clientv3.Client {
	endpoints := []string{os.Getenv("METASTORE_ENDPOINT")}
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Username: user, Password: password, Logger: zap.NewNop()})
	f.ok(client, err)
	f.Cleanup(func() { _ = client.Close() })
	return client
}

func (f *fixture) ok(_ any, err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// watch starts a watch of the test's key, and waits until it has delivered an event.
func (f *fixture) watch(client *clientv3.Client) clientv3.WatchChan {
	f.Helper()
	channel := client.Watch(f.ctx, f.Name(), clientv3.WithCreatedNotify())
	if created := <-channel; !created.Created || created.Err() != nil {
		f.Fatalf("the watch was not created: %v", created.Err())
	}
	f.expectEveryPut(0, channel)
	return channel
}

// expectEveryPut writes at least once and for the given time, and checks that each channel delivers each value once.
func (f *fixture) expectEveryPut(duration time.Duration, channels ...clientv3.WatchChan) {
	f.Helper()
	first := f.puts + 1
	for end := time.Now().Add(duration); f.puts < first || time.Now().Before(end); {
		f.puts++
		put, err := f.root.Put(f.ctx, f.Name(), strconv.Itoa(f.puts))
		f.ok(put, err)
		f.revision = put.Header.Revision
	}
	for _, channel := range channels {
		for next := first; next <= f.puts; {
			response, isOpen := <-channel
			if !isOpen || response.Err() != nil {
				f.Fatalf("the watch ended before the value %d: %v", next, response.Err())
			}
			for _, event := range response.Events {
				if string(event.Kv.Value) != strconv.Itoa(next) {
					f.Fatalf("got the value %s, want %d", event.Kv.Value, next)
				}
				next++
			}
		}
	}
}

func (f *fixture) expectEnd(channel clientv3.WatchChan) {
	f.Helper()
	for range channel {
	}
	if f.ctx.Err() != nil {
		f.Fatal("the watch did not end")
	}
}

func TestWatchContinuesWhenAuthenticationIsEnabled(t *testing.T) {
	f := start(t)
	channel := f.watch(f.user)
	f.ok(f.root.AuthEnable(f.ctx))
	f.expectEveryPut(time.Second, channel)
}

func TestIdleWatchContinuesAfterACompaction(t *testing.T) {
	f := start(t)
	channel := f.watch(f.user)
	for range 3 {
		put, err := f.root.Put(f.ctx, "elsewhere", "")
		f.ok(put, err)
		f.ok(f.root.Compact(f.ctx, put.Header.Revision))
	}
	f.ok(f.root.AuthEnable(f.ctx))
	time.Sleep(time.Second)
	f.expectEveryPut(0, channel)
}

func TestWatchContinuesWhenAuthenticationIsDisabledAndEnabledAgain(t *testing.T) {
	f := start(t)
	f.ok(f.root.AuthEnable(f.ctx))
	channel := f.watch(f.user)
	f.ok(f.root.AuthDisable(f.ctx))
	f.ok(f.root.AuthEnable(f.ctx))
	f.expectEveryPut(time.Second, channel)
}

func TestWatchContinuesIfTheClientKnowsTheNewPassword(t *testing.T) {
	f := start(t)
	f.ok(f.root.AuthEnable(f.ctx))
	channel := f.watch(f.user)
	f.user.Password = "changed"
	f.ok(f.root.UserChangePassword(f.ctx, t.Name(), "changed"))
	f.expectEveryPut(time.Second, channel)
}

func TestWatchesContinueAndCanBeAddedAfterTheTokenHasExpired(t *testing.T) {
	f := start(t)
	f.ok(f.root.AuthEnable(f.ctx))
	earlier := f.watch(f.user)
	time.Sleep(tokenLifetime + time.Second)
	f.ok(f.root.RoleAdd(f.ctx, "unrelated"))
	f.expectEveryPut(time.Second/2, earlier)
	later := f.user.Watch(f.ctx, t.Name(), clientv3.WithRev(f.revision+1))
	f.expectEveryPut(time.Second/2, earlier, later)
}

func TestWatchEndsIfTheClientKnowsOnlyTheOldPassword(t *testing.T) {
	f := start(t)
	f.ok(f.root.AuthEnable(f.ctx))
	channel := f.watch(f.user)
	f.ok(f.root.UserChangePassword(f.ctx, t.Name(), "changed"))
	f.expectEnd(channel)
}

func TestWatchEndsIfTheClientHasNoCredentials(t *testing.T) {
	f := start(t)
	channel := f.watch(f.connect("", ""))
	f.ok(f.root.AuthEnable(f.ctx))
	f.expectEnd(channel)
}

func TestOnlyTheWatchThatLosesItsPermissionEndsWithPermissionDenied(t *testing.T) {
	f := start(t)
	f.ok(f.root.RoleGrantPermission(f.ctx, t.Name(), "lost", "", clientv3.PermissionType(clientv3.PermRead)))
	f.ok(f.root.AuthEnable(f.ctx))
	lost := f.user.Watch(f.ctx, "lost")
	kept := f.watch(f.user)
	f.ok(f.root.RoleRevokePermission(f.ctx, t.Name(), "lost", ""))
	var err error
	for response := range lost {
		err = response.Err()
	}
	if err == nil || !strings.Contains(err.Error(), "permission denied") {
		t.Fatalf("the watch ended with %v, want permission denied", err)
	}
	f.expectEveryPut(0, kept)
}
