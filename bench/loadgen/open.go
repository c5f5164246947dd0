package main

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// overdueTime is how long after the measured period unfinished requests are cancelled and counted as failed.
const overdueTime = 10 * time.Second

// openLoop starts s.rate evenly spaced requests per second, each on whichever client is free. Latency counts from the
// scheduled send time, so a stall affects every request that it delays (this avoids coordinated omission). The maximum
// latency from the actual send time is reported separately, because the load generator itself can fall behind.
func openLoop(s settings, connections []*grpc.ClientConn, prepare makeCaller) (result, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	callers, err := makeCallers(ctx, s, connections, prepare)
	if err != nil {
		return result{}, err
	}
	var measured period
	var failed failures
	var next atomic.Int64
	interval := seconds(1 / s.rate)
	start := time.Now()
	from := start.Add(seconds(s.warmup))
	to := from.Add(seconds(s.seconds))
	latencies := make([][]int64, s.clients)
	longest := make([]int64, s.clients)
	var group sync.WaitGroup
	for worker, call := range callers {
		group.Go(func() {
			for serial := 0; ; serial++ {
				due := start.Add(time.Duration(next.Add(1)-1) * interval)
				if !due.Before(to) {
					return
				}
				time.Sleep(time.Until(due))
				begin := time.Now()
				if err := call(serial); err != nil {
					failed.add(err)
				} else if !due.Before(from) {
					latencies[worker] = append(latencies[worker], time.Since(due).Microseconds())
					longest[worker] = max(longest[worker], time.Since(begin).Microseconds())
				}
			}
		})
	}
	time.Sleep(time.Until(from))
	measured.begin()
	time.Sleep(time.Until(to))
	measured.end()
	overdue := time.AfterFunc(overdueTime, cancel)
	defer overdue.Stop()
	group.Wait()
	all := failed.addTo(measured.result(s, latencies))
	all.CallMaxUs = slices.Max(longest)
	return all, nil
}
