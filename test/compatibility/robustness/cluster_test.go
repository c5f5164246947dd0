package robustness

import (
	"context"
	"fmt"
	"math/rand"
	unseeded "math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-semver/semver"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
)

const (
	// portsPerMember is the size of the port range that etcd's framework assigns to each member.
	portsPerMember = 5
	// catchUpEntriesFew is a --snapshot-catchup-entries so small that a member that falls behind needs a snapshot.
	catchUpEntriesFew = 10
	pollInterval      = 50 * time.Millisecond
)

// cluster is a cluster of MetaStore processes, managed by etcd's e2e framework.
type cluster struct {
	*e2e.EtcdProcessCluster
	// network is nil unless the fault isolates a member.
	network *network
	// clients holds one client for each member. Their requests are not part of the validated history.
	clients []*clientv3.Client
}

func startCluster(ctx context.Context, t *testing.T, lg *zap.Logger, f fault) *cluster {
	// MetaStore accepts etcd's command line if it is started through a link with this name.
	e2e.BinPath.Etcd = filepath.Join(*dirFlag, "etcd")
	require.NoError(t, os.Symlink(*programFlag, e2e.BinPath.Etcd))
	// The framework would start a process to get the version several times for each member.
	version, err := e2e.GetVersionFromBinary(e2e.BinPath.Etcd)
	require.NoError(t, err)
	e2e.GetVersionFromBinary = func(string) (*semver.Version, error) { return version, nil }

	processes, err := e2e.InitEtcdProcessCluster(t, clusterConfig(lg, f))
	require.NoError(t, err)
	c := &cluster{EtcdProcessCluster: processes}
	t.Cleanup(func() { c.kill(t) })
	for i, member := range c.Procs {
		// The framework's failpoint ports are fixed. The unused metrics port lets several clusters run concurrently.
		config := member.Config()
		config.GoFailPort = c.Cfg.BasePort + portsPerMember*i + 2
		config.EnvVars["GOFAIL_HTTP"] = fmt.Sprintf("127.0.0.1:%d", config.GoFailPort)
	}
	if f.proxy == isolatingProxy {
		c.network = newNetwork(t, c.Procs)
	}
	require.NoError(t, c.Start(ctx))
	for _, member := range c.Procs {
		each, err := clientv3.New(clientv3.Config{Endpoints: member.EndpointsGRPC(), Logger: zap.NewNop()})
		require.NoError(t, err)
		t.Cleanup(func() { each.Close() })
		c.clients = append(c.clients, each)
	}
	return c
}

func clusterConfig(lg *zap.Logger, f fault) *e2e.EtcdProcessClusterConfig {
	config := e2e.NewConfig(
		e2e.WithClusterSize(*membersFlag),
		e2e.WithDataDirPath(*dirFlag),
		e2e.WithKeepDataDir(true),
		e2e.WithBasePort(freePorts(portsPerMember**membersFlag)),
		e2e.WithGoFailEnabled(true),
		e2e.WithGoFailClientTimeout(30*time.Second),
		e2e.WithSnapshotCount(oneOf[uint64](50, 100, 1000)),
		e2e.WithSnapshotCatchUpEntries(oneOf[uint64](catchUpEntriesFew, 100, 5000)),
		e2e.WithCompactionBatchLimit(oneOf(10, 100, 1000)),
		e2e.WithWatchProcessNotifyInterval(100*time.Millisecond),
	)
	config.Logger = lg
	config.EnvVars = map[string]string{"METASTORE_STORAGE": *engineFlag}
	config.ServerConfig.ElectionMs = *electionFlag
	config.ServerConfig.TickMs = *electionFlag / 10
	// etcd's proxy drops bytes from the middle of a stream, so the framework requires TLS with it.
	config.PeerProxy = f.proxy != noProxy
	config.IsPeerTLS, config.IsPeerAutoTLS = config.PeerProxy, config.PeerProxy
	if f.forcesSnapshot {
		config.ServerConfig.SnapshotCatchUpEntries = catchUpEntriesFew
	}
	return config
}

func oneOf[T any](choices ...T) T {
	return choices[rand.Intn(len(choices))]
}

// freePorts returns the first of count consecutive unused ports below the ephemeral range.
func freePorts(count int) int {
	for {
		first, free := 21000+count*unseeded.IntN(11000/count), 0
		for ; free < count; free++ {
			listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", first+free))
			if err != nil {
				break
			}
			listener.Close()
		}
		if free == count {
			return first
		}
	}
}

// kill kills all members and waits for them to exit. It first appends their output to member-N.log.
func (c *cluster) kill(t *testing.T) {
	for i, member := range c.Procs {
		if process := member.(*e2e.EtcdServerProcess); hasProcess(process) {
			appendFile(t, fmt.Sprintf("member-%d.log", i), strings.Join(process.Logs().Lines(), ""))
			_ = member.Kill() // The process may have exited already.
		}
	}
	for _, member := range c.Procs {
		_ = member.Wait(context.Background()) // Only the context can make this fail.
	}
}

// hasProcess reports whether the framework still holds a process, running or not. IsRunning would discard the output of a member
// that has crashed, and Logs panics if there is no process.
func hasProcess(member *e2e.EtcdServerProcess) bool {
	return !reflect.ValueOf(member).Elem().FieldByName("proc").IsNil()
}

func appendFile(t *testing.T, name, text string) {
	file, err := os.OpenFile(filepath.Join(*dirFlag, name), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	defer file.Close()
	_, err = file.WriteString(text)
	require.NoError(t, err)
}

// status returns a member's status, or nil if the member does not respond within a second.
func (c *cluster) status(ctx context.Context, member int) *clientv3.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	status, err := c.clients[member].Status(ctx, c.Procs[member].EndpointsGRPC()[0])
	if err != nil {
		return nil
	}
	return status
}

// awaitLeader returns a member other than `except` that considers itself the leader. Pass -1 to accept any member.
func (c *cluster) awaitLeader(ctx context.Context, except int) (leader int, err error) {
	err = poll(ctx, func() bool {
		for leader = range c.Procs {
			if leader == except {
				continue
			}
			if status := c.status(ctx, leader); status != nil && status.Leader == status.Header.MemberId {
				return true
			}
		}
		return false
	})
	return leader, err
}

// awaitRevisions waits until a member has applied `count` more revisions.
func (c *cluster) awaitRevisions(ctx context.Context, member int, count int64) error {
	var first int64
	return poll(ctx, func() bool {
		status := c.status(ctx, member)
		if status != nil && first == 0 {
			first = status.Header.Revision
		}
		return status != nil && status.Header.Revision >= first+count
	})
}

// awaitProgress waits until the traffic has run long enough for one phase of the scenario.
func (c *cluster) awaitProgress(ctx context.Context) error {
	elapsed := time.After(phaseDurationMin)
	err := c.awaitRevisions(ctx, 0, phaseRevisionsMin)
	<-elapsed
	return err
}

// poll calls isDone until it returns true or the context ends.
func poll(ctx context.Context, isDone func() bool) error {
	for !isDone() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
	}
	return nil
}
