package main

import (
	"context"
	"math"
	"time"

	"google.golang.org/grpc"
)

// putsPerRound is the number of puts between two compactions of the put-rounds workload.
const putsPerRound = 10_000

// putRounds runs one round of puts for each second of s.seconds, and ends each round with a physical compaction. Every server
// therefore stores the same history, and the CPU time of a run includes the removal of exactly its own history.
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
	// This removes the history of the preload.
	if err := callers[0](0); err != nil {
		return result{}, err
	}
	if err := compact(ctx, connections[0], true); err != nil {
		return result{}, err
	}
	latencies := make([][]int64, s.clients)
	var measured period
	measured.begin()
	for range int(math.Ceil(s.seconds)) {
		err := inParallel(putsPerRound, s.clients, func(index int) error {
			worker, begin := index%s.clients, time.Now()
			err := callers[worker](len(latencies[worker]))
			latencies[worker] = append(latencies[worker], time.Since(begin).Microseconds())
			return err
		})
		if err == nil {
			err = compact(ctx, connections[0], true)
		}
		if err != nil {
			return result{}, err
		}
	}
	measured.stopClock()
	time.Sleep(backgroundTime)
	measured.announceEnd()
	return measured.result(s, latencies), nil
}
