// Package robustness runs one scenario of etcd's robustness suite against MetaStore. run.ts compiles it and starts it once for
// each run. It is a test binary because etcd's packages require a *testing.T.
package robustness

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
)

var (
	programFlag  = flag.String("program", "", "path of bin/run.js")
	dirFlag      = flag.String("dir", "", "directory for the members' data and the report")
	engineFlag   = flag.String("engine", "memory", "storage engine")
	trafficFlag  = flag.String("traffic", "etcd-put", "a key of traffics")
	faultFlag    = flag.String("fault", "kill", "a key of faults")
	membersFlag  = flag.Int("members", 3, "cluster size")
	electionFlag = flag.Uint("election-ms", 1000, "election timeout")
	seedFlag     = flag.Int64("seed", 1, "seed for the choices of the traffic and the fault")
)

const (
	// scenarioTimeout limits the time from the first member's start to the end of the traffic.
	scenarioTimeout = 3 * time.Minute
	// validationTimeout limits the search for a linearization.
	validationTimeout = 2 * time.Minute
	// sleepRequestTimeout lets the clients of a single member outlast its sleep. With etcd's 200 ms, over 70 concurrent writes have an
	// unknown outcome, and the search for their order does not end within validationTimeout.
	sleepRequestTimeout = 5 * time.Second
	// The traffic lasts at least this long and writes at least this many revisions, both before and after the fault. Waiting for
	// revisions replaces etcd's minimum request rate, so a slow machine makes a run longer instead of failing it.
	phaseDurationMin  = time.Second
	phaseRevisionsMin = 50
)

type workload struct {
	traffic traffic.Traffic
	rate    traffic.KeyValue
}

// traffics holds the four workloads of etcd's exploratory scenarios.
var traffics = map[string]workload{
	"etcd-put":        {traffic.EtcdPut, traffic.KeyValueHigh},
	"etcd-lease":      {traffic.EtcdPutDeleteLease, traffic.KeyValueMedium},
	"kubernetes-high": {traffic.Kubernetes, traffic.KeyValueHigh},
	"kubernetes-low":  {traffic.Kubernetes, traffic.KeyValueMedium},
}

// result is written to result.json for run.ts. A validator that did not run has an empty verdict.
type result struct {
	Operations       int    `json:"operations"`
	HistoricalReads  int    `json:"historicalReads"`
	WatchEvents      int    `json:"watchEvents"`
	SnapshotTransfer bool   `json:"snapshotTransfer"`
	Linearizable     string `json:"linearizable"`
	Watch            string `json:"watch"`
	Serializable     string `json:"serializable"`
}

func TestMain(m *testing.M) {
	e2e.InitFlags()
	os.Exit(m.Run())
}

func TestRobustness(t *testing.T) {
	load, isKnown := traffics[*trafficFlag]
	require.Truef(t, isKnown, "unknown traffic %q", *trafficFlag)
	fault, isKnown := faults[*faultFlag]
	require.Truef(t, isKnown, "unknown fault %q", *faultFlag)
	rand.Seed(*seedFlag) // This takes effect only with GODEBUG=randseednop=0, which driver.ts sets.
	lg := zaptest.NewLogger(t)
	if *membersFlag == 1 && strings.HasPrefix(*faultFlag, "sleep-") {
		traffic.RequestTimeout = sleepRequestTimeout
	}

	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, scenarioTimeout)
	defer cancel()
	cluster := startCluster(ctx, t, lg, fault)
	reports := runTraffic(ctx, t, lg, cluster, load, fault)
	checkHashes(ctx, t, cluster)
	cluster.kill(t)
	stop()
	judge(t, lg, cluster, reports, load, fault)
}

// runTraffic sends the traffic, injects the fault in the middle of it, and returns what all clients observed.
func runTraffic(ctx context.Context, t *testing.T, lg *zap.Logger, c *cluster, load workload, f fault) []report.ClientReport {
	load.rate.MinimalQPS = 0
	profile := traffic.Profile{KeyValue: &load.rate, Watch: &traffic.WatchDefault, Compaction: &traffic.CompactionDefault}
	if f.compactsItself {
		profile.Compaction = nil
	}
	injector := f.bind(c)
	require.NoError(t, failpoint.Validate(c.EtcdProcessCluster, injector, profile))

	baseTime, ids := time.Now(), identity.NewIDProvider()
	trafficClients, watchClients := client.NewSet(ids, baseTime), client.NewSet(ids, baseTime)
	defer trafficClients.Close()
	defer watchClients.Close()
	injected, lastRevision := make(chan report.FailpointInjection, 1), make(chan int64, 1)
	var faultReports []report.ClientReport
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer running.Wait()
	defer cancel()

	running.Go(func() {
		defer close(injected)
		require.NoError(t, c.awaitProgress(ctx), "the cluster took no writes before the fault")
		outcome, err := failpoint.Inject(ctx, t, lg, c.EtcdProcessCluster, injector, baseTime, ids)
		require.NoError(t, err)
		require.NoError(t, c.awaitProgress(ctx), "the cluster took no writes after the fault")
		faultReports = outcome.Client
		injected <- outcome.FailpointInjection
	})
	watched := make(chan error, 1)
	go func() {
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: zap.NewNop(), Endpoints: c.EndpointsGRPC(), MaxRevisionChan: lastRevision, ClientSet: watchClients,
		})
	}()
	reports := traffic.SimulateTraffic(ctx, t, lg, c.EtcdProcessCluster, profile, load.traffic, injected, trafficClients)
	lastRevision <- report.OperationsMaxRevision(reports)
	select {
	case err := <-watched:
		require.NoError(t, err)
	case <-ctx.Done():
		t.Fatal("a member's watcher did not reach the last revision")
	}
	return slices.Concat(trafficClients.Reports(), watchClients.Reports(), faultReports)
}

// checkHashes compares the members' HashKV results. It retries only while their revisions differ, which a late write can cause.
func checkHashes(ctx context.Context, t *testing.T, c *cluster) {
	var err error
	_ = poll(ctx, func() bool {
		err = client.CheckEndOfTestHashKV(ctx, c.EtcdProcessCluster)
		return err == nil || !strings.HasPrefix(err.Error(), "latest revision")
	})
	if err != nil {
		t.Errorf("HashKV check failed: %v", err)
	}
}

// judge runs etcd's validators and writes result.json. If the run failed, it also saves the clients' histories.
func judge(t *testing.T, lg *zap.Logger, c *cluster, reports []report.ClientReport, load workload, f fault) {
	isUnique := load.traffic.ExpectUniqueRevision()
	saved, err := report.NewTestReport(lg, filepath.Join(*dirFlag, "report"), nil, &report.TrafficDetail{ExpectUniqueRevision: isUnique})
	require.NoError(t, err)
	saved.SetClientReports(reports)
	defer func() { require.NoError(t, saved.Finalize(t.Failed(), false)) }()

	requests, hasTransfer := persistedRequests(t, lg, c)
	// Without persisted requests, etcd skips the watch and serializable validators and reports success.
	require.NotEmpty(t, requests, "the members' logs contain no requests")
	if f.forcesSnapshot && !hasTransfer {
		t.Error("the fault should have caused a snapshot transfer, but no member's log shows one")
	}
	verdicts := validate.ValidateAndReturnVisualize(lg, validate.Config{ExpectRevisionUnique: isUnique}, reports, requests, validationTimeout)
	if err := verdicts.Error(); err != nil {
		t.Error(err)
	}
	if verdicts.Linearization.Status == validate.Failure {
		// etcd's Visualize draws nothing for a result that has an error.
		drawn := verdicts.Linearization
		drawn.Result = validate.Result{Status: validate.Success}
		saved.SetVisualizer(drawn.Visualize)
	}

	outcome := count(reports)
	outcome.SnapshotTransfer = hasTransfer
	outcome.Linearizable = fmt.Sprint(verdicts.Linearization.Status)
	outcome.Watch = fmt.Sprint(verdicts.Watch.Status)
	outcome.Serializable = fmt.Sprint(verdicts.Serializable.Status)
	text, err := json.Marshal(outcome)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(*dirFlag, "result.json"), text, 0o600))
}

// count returns the numbers of operations, watch events and historical reads in the reports.
func count(reports []report.ClientReport) (counts result) {
	for _, each := range reports {
		counts.Operations += len(each.KeyValue)
		counts.WatchEvents += each.WatchEventCount()
		for _, operation := range each.KeyValue {
			request := operation.Input.(model.EtcdRequest)
			if request.Type == model.Range && request.Range.Revision != 0 && operation.Output.(model.MaybeEtcdResponse).Error == "" {
				counts.HistoricalReads++
			}
		}
	}
	return counts
}
