package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// makeCallers prepares all clients concurrently, because opening ten thousand streams in sequence would be slow.
// A single client uses the connections in turn.
func makeCallers(ctx context.Context, s settings, connections []*grpc.ClientConn, prepare makeCaller) ([]caller, error) {
	callers := make([]caller, s.clients)
	if s.clients == 1 {
		callers = make([]caller, len(connections))
	}
	err := inParallel(len(callers), len(connections), func(worker int) error {
		var err error
		callers[worker], err = prepare(ctx, connections[worker%len(connections)], worker)
		return err
	})
	if s.clients == 1 {
		return []caller{func(serial int) error { return callers[serial%len(callers)](serial) }}, err
	}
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

// loop is a set of clients, each of which sends its next request when the previous one has completed.
type loop struct {
	s       settings
	callers []caller
	// serials and latencies have an element for each client.
	serials   []int
	latencies [][]int64
	measured  period
	failed    failures
}

func newLoop(ctx context.Context, s settings, connections []*grpc.ClientConn, prepare makeCaller) (*loop, error) {
	callers, err := makeCallers(ctx, s, connections, prepare)
	return &loop{s: s, callers: callers, serials: make([]int, s.clients), latencies: make([][]int64, s.clients)}, err
}

// run sends requests until the duration has passed and requestsMin requests have started, and waits for their responses.
func (l *loop) run(duration time.Duration, requestsMin int64) {
	var started atomic.Int64
	var group sync.WaitGroup
	beganCPU, began := ownCPU(), time.Now()
	for worker, call := range l.callers {
		group.Go(func() {
			for started.Add(1) <= requestsMin || time.Since(began) < duration {
				begin := time.Now()
				if err := call(l.serials[worker]); err != nil {
					l.failed.add(err)
				} else {
					l.latencies[worker] = append(l.latencies[worker], time.Since(begin).Microseconds())
				}
				l.serials[worker]++
				time.Sleep(seconds(l.s.pause))
			}
		})
	}
	group.Wait()
	l.measured.elapsed += time.Since(began)
	l.measured.ownCPU += ownCPU() - beganCPU
}

// takeResult returns the result of the runs since the last call. Errors count from the start, so that none is discarded.
func (l *loop) takeResult() result {
	r := l.failed.addTo(l.measured.result(l.s, l.latencies))
	l.measured.elapsed, l.measured.ownCPU = 0, 0
	clear(l.latencies)
	return r
}

// closedLoop measures one uninterrupted run.
func closedLoop(s settings, connections []*grpc.ClientConn, prepare makeCaller) (result, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	l, err := newLoop(ctx, s, connections, prepare)
	if err != nil {
		return result{}, err
	}
	defer time.AfterFunc(seconds(s.warmup+s.seconds)+overdueTime, cancel).Stop()
	l.run(seconds(s.warmup), 0)
	l.takeResult()
	fmt.Println("begin")
	l.run(seconds(s.seconds), 0)
	fmt.Println("end")
	return l.takeResult(), nil
}

// serveSlices keeps the connections open and runs one slice of load for each line "SECONDS REQUESTS" on stdin, so that
// the parent process can alternate between servers. It prints "done" after a slice. The line "0 0" asks for the result.
func serveSlices(s settings, connections []*grpc.ClientConn, prepare makeCaller) error {
	l, err := newLoop(context.Background(), s, connections, prepare)
	for err == nil {
		var duration float64
		var requestsMin int64
		if _, err = fmt.Scanln(&duration, &requestsMin); err != nil {
			break
		}
		if duration == 0 && requestsMin == 0 {
			err = report(l.takeResult(), nil)
		} else {
			l.run(seconds(duration), requestsMin)
			fmt.Println("done")
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}
