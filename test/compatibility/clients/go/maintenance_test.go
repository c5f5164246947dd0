package conformance

import (
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/health/grpc_health_v1"
)

func TestStatusReportsLeaderRevisionAndRaftProgress(t *testing.T) {
	f := start(t)
	revision := f.put("a", "1")
	resp, err := f.client.Status(f.ctx, f.endpoint)
	f.ok(err)
	f.is("revision", resp.Header.Revision, revision)
	members, err := f.client.MemberList(f.ctx)
	f.ok(err)
	f.is("the leader is a member", slices.ContainsFunc(members.Members, func(member *pb.Member) bool {
		return member.ID == resp.Leader
	}), true)
	f.is("learner", resp.IsLearner, false)
	f.is("errors", len(resp.Errors), 0)
	if resp.RaftIndex == 0 || resp.RaftTerm == 0 || resp.RaftAppliedIndex == 0 || resp.DbSize <= 0 || resp.DbSizeInUse <= 0 {
		f.Fatalf("a field is zero: %v", resp)
	}
	if resp.RaftAppliedIndex > resp.RaftIndex || resp.DbSizeInUse > resp.DbSize {
		f.Fatalf("the applied index exceeds the Raft index, or the size in use exceeds the database size: %v", resp)
	}
	if strings.Count(resp.Version, ".") < 2 {
		f.Fatalf("version is %q", resp.Version)
	}
}

func TestRaftIndexGrowsWithWrites(t *testing.T) {
	f := start(t)
	before, err := f.client.Status(f.ctx, f.endpoint)
	f.ok(err)
	for range 10 {
		f.put("a", "1")
	}
	after, err := f.client.Status(f.ctx, f.endpoint)
	f.ok(err)
	if after.RaftIndex < before.RaftIndex+10 {
		f.Fatalf("index went from %d to %d over 10 writes", before.RaftIndex, after.RaftIndex)
	}
}

func TestHashKVIsRepeatableAndChangesAfterAWrite(t *testing.T) {
	f := start(t)
	// A different member may have served the write, so wait until this member has applied it.
	hashSince := func(revision int64) *clientv3.HashKVResponse {
		var response *clientv3.HashKVResponse
		f.eventually("the member has the write", 5*time.Second, func() bool {
			found, err := f.client.HashKV(f.ctx, f.endpoint, 0)
			f.ok(err)
			response = found
			return found.Header.Revision >= revision
		})
		return response
	}
	first := f.put("a", "1")
	one := hashSince(first)
	again, err := f.client.HashKV(f.ctx, f.endpoint, 0)
	f.ok(err)
	f.is("hash", again.Hash, one.Hash)
	f.is("header revision", one.Header.Revision, first)
	changed := hashSince(f.put("a", "1"))
	if changed.Hash == one.Hash {
		f.Fatal("the hash did not change after a write")
	}
	past, err := f.client.HashKV(f.ctx, f.endpoint, first)
	f.ok(err)
	f.is("hash of the past revision", past.Hash, one.Hash)
}

func TestHashKVOfAFutureRevisionIsRejected(t *testing.T) {
	f := start(t)
	revision := f.put("a", "1")
	_, err := f.client.HashKV(f.ctx, f.endpoint, revision+1000)
	f.fails(err, rpctypes.ErrFutureRev)
}

func TestHashKVOfACompactedRevisionIsRejected(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	last := f.put("a", "2")
	_, err := f.client.Compact(f.ctx, last, clientv3.WithCompactPhysical())
	f.ok(err)
	_, err = f.client.HashKV(f.ctx, f.endpoint, last-1)
	f.fails(err, rpctypes.ErrCompacted)
	resp, err := f.client.HashKV(f.ctx, f.endpoint, 0)
	f.ok(err)
	f.is("compact revision", resp.CompactRevision, last)
}

func TestHashReturnsAResponseWithTheMemberID(t *testing.T) {
	f := start(t)
	f.connect()
	resp, err := pb.NewMaintenanceClient(f.client.ActiveConnection()).Hash(f.ctx, &pb.HashRequest{})
	f.ok(err)
	if resp.Header.MemberId == 0 {
		f.Fatalf("header is %v", resp.Header)
	}
}

func TestHealthyServerHasNoAlarms(t *testing.T) {
	f := start(t)
	resp, err := f.client.AlarmList(f.ctx)
	f.ok(err)
	f.is("alarms", len(resp.Alarms), 0)
}

func TestAlarmDisarmWithoutActiveAlarmsReturnsAnEmptyList(t *testing.T) {
	f := start(t)
	resp, err := f.client.AlarmDisarm(f.ctx, &clientv3.AlarmMember{})
	f.ok(err)
	f.is("alarms", len(resp.Alarms), 0)
}

func TestManualNoSpaceAlarmRejectsPutsUntilDisarmed(t *testing.T) {
	f := startAtOneMember(t)
	state, err := f.client.Status(f.ctx, f.endpoint)
	f.ok(err)
	member := state.Header.MemberId
	f.put("a", "1")
	maintenance := pb.NewMaintenanceClient(f.client.ActiveConnection())
	_, err = maintenance.Alarm(f.ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: member, Alarm: pb.AlarmType_NOSPACE})
	f.ok(err)
	f.Cleanup(func() { // Clear the alarm even if a check below fails, so that other tests can write.
		_, _ = maintenance.Alarm(f.client.Ctx(), &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: member, Alarm: pb.AlarmType_NOSPACE})
	})
	listed, err := f.client.AlarmList(f.ctx)
	f.ok(err)
	f.is("alarms", len(listed.Alarms), 1)
	f.is("member", listed.Alarms[0].MemberID, member)
	_, err = f.client.Put(f.ctx, f.key("a"), "2")
	f.fails(err, rpctypes.ErrNoSpace)
	_, err = f.client.Grant(f.ctx, 60)
	f.fails(err, rpctypes.ErrNoSpace)
	_, err = f.client.Txn(f.ctx).Then(clientv3.OpPut(f.key("a"), "2")).Commit()
	f.fails(err, rpctypes.ErrNoSpace)
	f.is("value read during the alarm", string(f.one("a").Value), "1")
	f.is("keys deleted during the alarm", f.del("a").Deleted, int64(1))
	disarmed, err := f.client.AlarmDisarm(f.ctx, &clientv3.AlarmMember{})
	f.ok(err)
	f.is("disarmed", len(disarmed.Alarms), 1)
	f.put("a", "3")
}

func TestDefragmentSucceedsAndKeepsTheData(t *testing.T) {
	f := start(t)
	for range 20 {
		f.put("a", strings.Repeat("x", 1000))
	}
	_, err := f.client.Defragment(f.ctx, f.endpoint)
	f.ok(err)
	f.is("version", f.one("a").Version, int64(20))
}

func TestHealthServiceReportsServing(t *testing.T) {
	f := start(t)
	f.connect()
	health := grpc_health_v1.NewHealthClient(f.client.ActiveConnection())
	resp, err := health.Check(f.ctx, &grpc_health_v1.HealthCheckRequest{})
	f.ok(err)
	f.is("status", resp.Status, grpc_health_v1.HealthCheckResponse_SERVING)
}

func TestMemberListIncludesTheRespondingMember(t *testing.T) {
	f := start(t)
	resp, err := f.client.MemberList(f.ctx)
	f.ok(err)
	at := slices.IndexFunc(resp.Members, func(member *pb.Member) bool { return member.ID == resp.Header.MemberId })
	if at < 0 {
		f.Fatalf("the responding member is not in the list: %v", resp)
	}
	member := resp.Members[at]
	f.is("learner", member.IsLearner, false)
	if member.Name == "" || len(member.PeerURLs) == 0 || len(member.ClientURLs) == 0 {
		f.Fatalf("the member lacks a name or urls: %v", member)
	}
	f.is("header revision of MemberList", resp.Header.Revision, int64(0))
}

func TestSyncLeavesTheClientWithWorkingEndpoints(t *testing.T) {
	f := start(t)
	other := f.secondClient()
	f.ok(other.Sync(f.ctx))
	_, err := other.Get(f.ctx, f.key("a"))
	f.ok(err)
	if len(other.Endpoints()) == 0 {
		f.Fatal("no endpoint after Sync")
	}
}
