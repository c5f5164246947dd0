// Command contender competes for a lock and an election with etcd's concurrency package, until its standard
// input is closed. The lock chaos test (test/e2e/locks) runs it next to contenders that use MetaStore's client.
//
// Usage: contender ENDPOINTS TTL_SECONDS
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// An acquirer waits until the session is first in a queue, and returns the session's key in that queue.
type acquirer func(context.Context, *concurrency.Session) (string, error)

func lock(ctx context.Context, session *concurrency.Session) (string, error) {
	mutex := concurrency.NewMutex(session, "lock")
	err := mutex.Lock(ctx)
	return mutex.Key(), err
}

func campaign(ctx context.Context, session *concurrency.Session) (string, error) {
	election := concurrency.NewElection(session, "election")
	err := election.Campaign(ctx, "go")
	return election.Key(), err
}

// holdOnce acquires with a new session, makes one fenced write, prints the acquisition and releases.
func holdOnce(client *clientv3.Client, ttl int, queue string, acquire acquirer) error {
	sessionCtx, cancelSession := context.WithTimeout(context.Background(), time.Minute)
	defer cancelSession()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttl), concurrency.WithContext(sessionCtx))
	if err != nil {
		return err
	}
	defer session.Close()
	// Waiting ends with the session. Close needs the session's own context afterwards, to revoke the lease.
	ctx, cancel := context.WithCancel(sessionCtx)
	go func() {
		<-session.Done()
		cancel()
	}()
	key, err := acquire(ctx, session)
	if err != nil {
		return err
	}
	read, err := client.Get(ctx, key)
	if err != nil || len(read.Kvs) == 0 {
		return err
	}
	token := read.Kvs[0].CreateRevision
	written, err := client.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(key), "=", token)).
		Then(clientv3.OpPut("fenced/"+queue, strconv.FormatInt(token, 10))).
		Commit()
	if err != nil || !written.Succeeded {
		return err
	}
	fmt.Printf("{\"queue\":%q,\"token\":%d}\n", queue, token)
	time.Sleep(50 * time.Millisecond)
	return nil
}

func main() {
	ttl, err := strconv.Atoi(os.Args[2])
	if err != nil {
		panic(err)
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Args[1], ","), Logger: zap.NewNop()})
	if err != nil {
		panic(err)
	}
	for queue, acquire := range map[string]acquirer{"lock": lock, "election": campaign} {
		go func() {
			for {
				// Requests fail during faults. The test fails if a contender never acquires.
				if holdOnce(client, ttl, queue, acquire) != nil {
					time.Sleep(100 * time.Millisecond)
				}
			}
		}()
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
}
