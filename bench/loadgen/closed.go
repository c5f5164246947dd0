package main

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
)

// makeCallers prepares all clients concurrently, because opening ten thousand streams in sequence would be slow.
func makeCallers(ctx context.Context, s settings, connections []*grpc.ClientConn, prepare makeCaller) ([]caller, error) {
	callers := make([]caller, s.clients)
	err := inParallel(s.clients, len(connections), func(worker int) error {
		var err error
		callers[worker], err = prepare(ctx, connections[worker%len(connections)], worker)
		return err
	})
	return callers, err
}

// inParallel calls work for each index below count, on `lanes` goroutines. If any call fails, it returns one of the errors.
func inParallel(count, lanes int, work func(index int) error) error {
	failed := make(chan error, lanes)
	var group sync.WaitGroup
	for lane := range lanes {
		group.Go(func() {
			for index := lane; index < count; index += lanes {
				if err := work(index); err != nil {
					failed <- err
					return
				}
			}
		})
	}
	group.Wait()
	select {
	case err := <-failed:
		return err
	default:
		return nil
	}
}

// closedLoop lets each client send its next request when the previous one has completed, after an optional pause. It counts
// the requests that complete in the measured period. Requiring them to start in it too would penalise a slower server.
func closedLoop(s settings, connections []*grpc.ClientConn, prepare makeCaller) (result, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	callers, err := makeCallers(ctx, s, connections, prepare)
	if err != nil {
		return result{}, err
	}
	var measured period
	var failed failures
	latencies := make([][]int64, s.clients)
	var group sync.WaitGroup
	for worker, call := range callers {
		group.Go(func() {
			for serial := 0; !measured.stopped.Load(); serial++ {
				begin := time.Now()
				err := call(serial)
				if measured.stopped.Load() {
					return
				}
				if err != nil {
					failed.add(err)
				} else if measured.measuring.Load() {
					latencies[worker] = append(latencies[worker], time.Since(begin).Microseconds())
				}
				time.Sleep(seconds(s.pause))
			}
		})
	}
	time.Sleep(seconds(s.warmup))
	measured.begin()
	time.Sleep(seconds(s.seconds))
	measured.end()
	cancel()
	group.Wait()
	return failed.addTo(measured.result(s, latencies)), nil
}
