package robustness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/datadir"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/raft/v3/raftpb"
)

// dumpedEntry is an entry in the output of `metastore wal dump -o json`.
type dumpedEntry struct {
	Index, Term   uint64
	Committed     bool
	Kind, Skipped string
	ID, Request   json.RawMessage
}

// requestFields maps the kinds of commands that etcd's model knows to the fields of etcd's InternalRaftRequest.
var requestFields = map[string]string{
	"put": "put", "deleteRange": "delete_range", "txn": "txn", "compaction": "compaction",
	"leaseGrant": "lease_grant", "leaseRevoke": "lease_revoke",
}

// persistedRequests returns the requests that the cluster executed, and whether a member received a snapshot. It converts the
// members' logs to a WAL of etcd, so that etcd's own code translates the requests for its model.
func persistedRequests(t *testing.T, lg *zap.Logger, c *cluster) (requests []model.EtcdRequest, hasTransfer bool) {
	merged := map[uint64]dumpedEntry{}
	for _, member := range c.Procs {
		var stderr bytes.Buffer
		command := exec.Command(*programFlag, "wal", "dump", "--data-dir", member.Config().DataDirPath, "-o", "json")
		command.Stderr = &stderr
		output, err := command.Output()
		require.NoErrorf(t, err, "wal dump failed: %s", &stderr)
		var dump struct {
			Complete bool
			Entries  []dumpedEntry
		}
		require.NoError(t, json.Unmarshal(output, &dump))
		// A run is too short to fill a log segment, so only a received snapshot can leave a gap.
		hasTransfer = hasTransfer || !dump.Complete
		for _, entry := range dump.Entries {
			merge(t, merged, entry)
		}
	}

	entries := make([]*raftpb.Entry, len(merged))
	for i := range entries {
		entry, isPresent := merged[uint64(i+1)]
		require.Truef(t, isPresent, "no member's log has entry %d", i+1)
		entries[i] = &raftpb.Entry{Index: &entry.Index, Term: &entry.Term, Data: etcdRequest(t, entry)}
	}
	dir := filepath.Join(*dirFlag, "etcd-wal")
	wal.SegmentSizeBytes = 1 << 20
	log, err := wal.Create(lg, datadir.ToWALDir(dir), nil)
	require.NoError(t, err)
	require.NoError(t, log.Save(&raftpb.HardState{Commit: new(uint64(len(entries)))}, entries))
	require.NoError(t, log.Close())
	requests, err = report.PersistedRequests(lg, []string{dir})
	require.NoError(t, err)
	return requests, hasTransfer
}

// merge adds one member's entry to the cluster's log, and fails the test if members contradict each other.
func merge(t *testing.T, merged map[uint64]dumpedEntry, entry dumpedEntry) {
	other, isPresent := merged[entry.Index]
	switch {
	case !isPresent:
	case other.Term == entry.Term:
		content := func(e dumpedEntry) string { return fmt.Sprintf("%s %s %s", e.Kind, e.ID, e.Request) }
		require.Equalf(t, content(other), content(entry), "members differ in entry %d of term %d", entry.Index, entry.Term)
		entry.Committed = entry.Committed || other.Committed
		// The dump of a log with a gap may not show that the state machine skipped this command.
		entry.Skipped = max(entry.Skipped, other.Skipped)
	case other.Committed && entry.Committed:
		t.Fatalf("entry %d was committed in terms %d and %d", entry.Index, other.Term, entry.Term)
	case other.Committed || (!entry.Committed && other.Term > entry.Term):
		return
	}
	merged[entry.Index] = entry
}

// etcdRequest encodes an entry as etcd would have logged it. It returns nil for entries that have no effect on etcd's model.
func etcdRequest(t *testing.T, entry dumpedEntry) []byte {
	field, isModeled := requestFields[entry.Kind]
	if !isModeled || entry.Skipped != "" {
		return nil
	}
	var request etcdserverpb.InternalRaftRequest
	require.NoError(t, protojson.Unmarshal(fmt.Appendf(nil, "{%q:%s}", field, entry.Request), &request))
	data, err := proto.Marshal(&request)
	require.NoError(t, err)
	return data
}
