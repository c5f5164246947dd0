// Command loadgen runs one workload against an etcd v3 server or cluster and prints the measurements as a line of JSON.
//
// It uses grpc-go directly, without clientv3, over several connections. The lines "begin" and "end" on
// stdout delimit the measured period, so that the parent process can read the server's CPU time at both points.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"time"
)

// gcPercent lets the heap grow to tens of megabytes between collections. The load generator shares the machine
// with the server, so CPU time spent on garbage collection would be taken from the server.
const gcPercent = 1600

type settings struct {
	endpoint    string
	ca          string
	cert        string
	key         string
	isRoot      bool
	isSliced    bool
	delay       float64
	gateway     string
	workload    string
	clients     int
	watchers    int
	connections int
	rate        float64
	pause       float64
	seconds     float64
	warmup      float64
	keys        int
	valueSize   int
}

func main() {
	var s settings
	flag.StringVar(&s.endpoint, "endpoint", "127.0.0.1:2379", "comma-separated host:port of the servers")
	flag.StringVar(&s.ca, "cacert", "", "PEM file of the certificate to trust; enables TLS")
	flag.StringVar(&s.cert, "cert", "", "PEM file of the client certificate; enables mutual TLS")
	flag.StringVar(&s.key, "key", "", "PEM file of the key of --cert")
	flag.BoolVar(&s.isRoot, "root", false, "makes enable-auth grant the root role instead of access to one prefix")
	flag.BoolVar(&s.isSliced, "slices", false, "runs a closed loop in the slices that stdin asks for; see serveSlices")
	flag.Float64Var(&s.delay, "delay", 0, "seconds by which to delay traffic; runs a relay to --endpoint instead of a workload")
	flag.StringVar(&s.gateway, "gateway", "", "URL of the JSON gateway")
	flag.StringVar(&s.workload, "workload", "put", "a name from run in main.go or from workload in workloads.go")
	flag.IntVar(&s.clients, "clients", 100, "concurrent clients, each with at most one request in flight")
	flag.IntVar(&s.watchers, "watchers", 100, "watch streams of the watch workload")
	flag.IntVar(&s.connections, "connections", 0, "number of connections; 0 selects one per 20 clients, up to 50")
	flag.Float64Var(&s.rate, "rate", 0, "requests to start per second (open loop); 0 selects a closed loop")
	flag.Float64Var(&s.pause, "pause", 0, "seconds between a response and the client's next request (closed loop only)")
	flag.Float64Var(&s.seconds, "seconds", 5, "length of the measured period in seconds")
	flag.Float64Var(&s.warmup, "warmup", 1, "seconds of load before the measured period")
	flag.IntVar(&s.keys, "keys", 10000, "number of distinct keys")
	flag.IntVar(&keyDigits, "key-digits", keyDigits, "digits in a key after the prefix bench/")
	flag.IntVar(&s.valueSize, "value-size", 256, "value size in bytes")
	flag.BoolVar(&keepsHistory, "keep-history", false, "makes the kubernetes workload leave out its compactions")
	flag.Parse()
	debug.SetGCPercent(gcPercent)
	if err := run(s); err != nil {
		fmt.Fprintln(os.Stderr, "loadgen:", err)
		os.Exit(1)
	}
}

func run(s settings) error {
	if keyDigits < 1 || keyDigits > keyDigitsMax {
		return fmt.Errorf("--key-digits must be between 1 and %d", keyDigitsMax)
	}
	if s.delay > 0 {
		return runRelay(s.endpoint, seconds(s.delay))
	}
	connections, err := dial(s)
	if err != nil {
		return err
	}
	defer func() {
		for _, connection := range connections {
			_ = connection.Close()
		}
	}()
	switch s.workload {
	case "preload":
		return preload(s, connections)
	case "enable-auth":
		return enableAuth(connections[0], s.isRoot)
	case "watch":
		return report(watchFanOut(s, connections))
	case "kubernetes":
		return report(kubernetes(s, connections))
	case "put-rounds":
		return report(putRounds(s, connections))
	case "delete-prefix":
		return report(deletePrefix(s, connections))
	case "filtered-scan":
		return report(filteredScan(s, connections))
	case "during-list", "during-backup", "during-compaction":
		return report(readsDuring(s, connections))
	}
	prepare, err := workload(s)
	if err != nil {
		return err
	}
	if s.isSliced {
		return serveSlices(s, connections, prepare)
	}
	if s.rate > 0 {
		return report(openLoop(s, connections, prepare))
	}
	return report(closedLoop(s, connections, prepare))
}

func report(r result, err error) error {
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

func seconds(count float64) time.Duration { return time.Duration(count * float64(time.Second)) }
