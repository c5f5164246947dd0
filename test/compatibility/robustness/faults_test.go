package robustness

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"testing"
	"time"

	"go.uber.org/zap"

	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

// proxyKind selects the proxy that carries peer traffic.
type proxyKind int

const (
	noProxy proxyKind = iota
	etcdProxy
	isolatingProxy
)

// fault is either one of etcd's failpoints or a function in this file, with the cluster and traffic settings that it needs.
type fault struct {
	etcd   failpoint.Failpoint
	inject func(ctx context.Context, t *testing.T, c *cluster) error
	proxy  proxyKind
	// forcesSnapshot makes the run fail unless a member has received a snapshot.
	forcesSnapshot bool
	// compactsItself means that the fault triggers its own compactions, so the traffic must not send any.
	compactsItself bool
}

// faults must have the same names as the list in plan.ts.
var faults = map[string]fault{
	"isolate-leader":          {inject: isolateLeader(deliverLate, resetConnections), proxy: isolatingProxy},
	"isolate-leader-snapshot": {inject: isolateLeader(resetConnections), proxy: isolatingProxy, forcesSnapshot: true},
	"crash-in-snapshot":       {inject: crashInSnapshot, proxy: isolatingProxy, forcesSnapshot: true},
	"pause-leader":            {inject: pauseLeader},
	"move-leader":             {inject: moveLeader},
	"kill-all":                {inject: killAll},

	"kill":                {etcd: failpoint.KillFailpoint},
	"crash-before-save":   {etcd: failpoint.RaftBeforeSavePanic},
	"crash-after-save":    {etcd: failpoint.RaftAfterSavePanic},
	"crash-in-apply":      {etcd: failpoint.BackendBeforeWritebackBufPanic},
	"crash-in-defrag":     {etcd: failpoint.DefragBeforeCopyPanic},
	"crash-in-compaction": {etcd: failpoint.CompactBeforeSetFinishedCompactPanic, compactsItself: true},
	"sleep-before-save":   {etcd: failpoint.RaftBeforeSaveSleep},
	"sleep-after-save":    {etcd: failpoint.RaftAfterSaveSleep},
	"sleep-in-restart":    {etcd: failpoint.BeforeApplyOneConfChangeSleep},
	"replace-member":      {etcd: failpoint.MemberReplace},
	"blackhole-peer":      {etcd: failpoint.BlackholePeerNetwork, proxy: etcdProxy},
	"delay-peer":          {etcd: failpoint.DelayPeerNetwork, proxy: etcdProxy},
	"drop-peer":           {etcd: failpoint.DropPeerNetwork, proxy: etcdProxy},
}

// outageRevisions is how many revisions the majority writes while a member is unreachable. It exceeds the
// 2 * catchUpEntriesFew entries that a leader may retain.
const outageRevisions = 6 * catchUpEntriesFew

// isolateLeader cuts the leader off from its peers, but not from its clients, until the others have committed writes without it.
func isolateLeader(healings ...healing) func(context.Context, *testing.T, *cluster) error {
	return func(ctx context.Context, _ *testing.T, c *cluster) error {
		leader, err := c.awaitLeader(ctx, -1)
		if err != nil {
			return err
		}
		return c.isolate(ctx, leader, oneOf(healings...))
	}
}

// crashInSnapshot makes a follower need a snapshot, and crash while it installs the snapshot.
func crashInSnapshot(ctx context.Context, t *testing.T, c *cluster) error {
	leader, err := c.awaitLeader(ctx, -1)
	if err != nil {
		return err
	}
	follower := (leader + 1) % len(c.Procs)
	member := c.Procs[follower]
	name := oneOf("snapDBRenameBeforeDirSync", "applyBeforeOpenSnapshot", "applyAfterOpenSnapshot")
	t.Logf("member %d will crash at %s", follower, name)
	if err := member.Failpoints().SetupHTTP(ctx, name, "panic"); err != nil {
		return err
	}
	if err := c.isolate(ctx, follower, resetConnections); err != nil {
		return err
	}
	if err := member.Wait(ctx); err != nil {
		return fmt.Errorf("member %d did not crash at %s: %w", follower, name, err)
	}
	return member.Start(ctx)
}

// isolate cuts a member off from its peers until the others have written outageRevisions.
func (c *cluster) isolate(ctx context.Context, member int, then healing) error {
	defer c.network.heal(then)
	if c.network.isolate(member) == 0 {
		return fmt.Errorf("found no connection that member %d has dialed, so its isolation would be incomplete", member)
	}
	return c.awaitWritesWithout(ctx, member)
}

func (c *cluster) awaitWritesWithout(ctx context.Context, member int) error {
	leader, err := c.awaitLeader(ctx, member)
	if err != nil {
		return fmt.Errorf("no leader was elected without member %d: %w", member, err)
	}
	return c.awaitRevisions(ctx, leader, outageRevisions)
}

// pauseLeader stops the leader's process until the others have committed writes. It then resumes, still believing that it leads.
func pauseLeader(ctx context.Context, _ *testing.T, c *cluster) error {
	leader, err := c.awaitLeader(ctx, -1)
	if err != nil {
		return err
	}
	if err := c.Procs[leader].Pause(); err != nil {
		return err
	}
	return errors.Join(c.awaitWritesWithout(ctx, leader), c.Procs[leader].Resume())
}

// moveLeader transfers the leadership three times. It repeats a transfer that fails, as one can during an election.
func moveLeader(ctx context.Context, t *testing.T, c *cluster) error {
	moves := 0
	return poll(ctx, func() bool {
		leader, err := c.awaitLeader(ctx, -1)
		target := c.status(ctx, (leader+1+rand.Intn(len(c.Procs)-1))%len(c.Procs))
		if err != nil || target == nil {
			return false
		}
		if _, err := c.clients[leader].MoveLeader(ctx, target.Header.MemberId); err != nil {
			t.Logf("leadership transfer failed: %v", err)
			return false
		}
		moves++
		return moves == 3
	})
}

func killAll(ctx context.Context, t *testing.T, c *cluster) error {
	c.kill(t)
	return c.Start(ctx)
}

// bind returns the fault as the interface that etcd's suite injects.
func (f fault) bind(c *cluster) failpoint.Failpoint {
	if f.etcd != nil {
		return f.etcd
	}
	return boundFault{f, c}
}

type boundFault struct {
	fault   fault
	cluster *cluster
}

func (b boundFault) Name() string { return *faultFlag }

func (b boundFault) Available(e2e.EtcdProcessClusterConfig, e2e.EtcdProcess, traffic.Profile) bool {
	return true
}

func (b boundFault) Inject(ctx context.Context, t *testing.T, _ *zap.Logger, _ *e2e.EtcdProcessCluster, _ time.Time, _ identity.Provider) ([]report.ClientReport, error) {
	return nil, b.fault.inject(ctx, t, b.cluster)
}
