package main

import (
	"context"
	"errors"
	"math"
	"time"

	"google.golang.org/grpc"
)

// putsPerRound is the number of puts between two compactions of the put-rounds workload.
const putsPerRound = 10_000

// putRounds measures puts in a steady state. It runs one round of puts for each second of s.seconds, and each round begins with a
// physical compaction that runs while the puts continue. If that compaction outlasts its round, the next round waits for it, so that
// no server gains by deferring the work. A run therefore removes exactly as much history as it adds.
func putRounds(s settings, connections []*grpc.ClientConn) (result, error) {
	ctx := context.Background()
	s.workload = "put"
	prepare, err := workload(s)
	if err != nil {
		return result{}, err
	}
	callers, err := makeCallers(ctx, s, connections, prepare)
	if err != nil {
		return result{}, err
	}
	latencies := make([][]int64, s.clients)
	runRound := func() error {
		compacted := make(chan error, 1)
		go func() { compacted <- compact(ctx, connections[0], true) }()
		err := inParallel(putsPerRound, s.clients, func(index int) error {
			worker, begin := index%s.clients, time.Now()
			err := callers[worker](len(latencies[worker]))
			latencies[worker] = append(latencies[worker], time.Since(begin).Microseconds())
			return err
		})
		return errors.Join(err, <-compacted)
	}
	// A compaction fails unless there is a new revision.
	if err := callers[0](0); err != nil {
		return result{}, err
	}
	// This round removes the earlier history, and leaves its own for the first measured one.
	if err := runRound(); err != nil {
		return result{}, err
	}
	clear(latencies)
	var measured period
	measured.begin()
	for range int(math.Ceil(s.seconds)) {
		if err := runRound(); err != nil {
			return result{}, err
		}
	}
	measured.stopClock()
	time.Sleep(backgroundTime)
	measured.announceEnd()
	return measured.result(s, latencies), nil
}
