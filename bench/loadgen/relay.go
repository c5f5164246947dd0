package main

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// chunksInFlightMax limits the reads that one direction of a connection holds back.
	chunksInFlightMax = 1024
	probeRoundTrips   = 101
)

// runRelay forwards TCP connections to target, and delays each direction. It prints its port and the one-way delay in
// microseconds that it achieves, and runs until stdin closes.
func runRelay(target string, delay time.Duration) error {
	// Further threads would spin on the cores that the servers need.
	runtime.GOMAXPROCS(1)
	echo := listen(func(connection net.Conn) { _, _ = io.Copy(connection, connection) })
	achieved := (roundTrip(listen(relayTo(echo.String(), delay))) - roundTrip(echo)) / 2
	fmt.Println(listen(relayTo(target, delay)).Port, achieved.Microseconds())
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// must ends the relay on an error that no peer can cause.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// listen serves connections on a free loopback port.
func listen(serve func(net.Conn)) *net.TCPAddr {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() {
		for {
			go serve(must(listener.Accept()))
		}
	}()
	return listener.Addr().(*net.TCPAddr)
}

// roundTrip returns the median time in which an echo server returns one byte.
func roundTrip(address *net.TCPAddr) time.Duration {
	connection := must(net.DialTCP("tcp", nil, address))
	defer connection.Close()
	times, message := make([]time.Duration, probeRoundTrips), []byte{0}
	for i := range times {
		began := time.Now()
		must(connection.Write(message))
		must(connection.Read(message))
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	return times[len(times)/2]
}

func relayTo(target string, delay time.Duration) func(net.Conn) {
	return func(near net.Conn) {
		far, err := net.Dial("tcp", target)
		if err != nil {
			_ = near.Close()
			return
		}
		go forward(far, near, delay)
		forward(near, far, delay)
	}
}

// forward writes each chunk when the delay has passed since it was read, and closes the destination after the last one.
// It waits on a timerfd, because time.Sleep rounds up to whole milliseconds.
func forward(from, to net.Conn, delay time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, chunksInFlightMax)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 64<<10)
		for {
			size, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{bytes.Clone(buffer[:size]), time.Now().Add(delay)}
		}
	}()
	descriptor := must(unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK))
	timer := os.NewFile(uintptr(descriptor), "timer")
	defer timer.Close()
	defer to.Close()
	var expirations [8]byte
	for next := range chunks {
		if wait := time.Until(next.due); wait > 0 {
			must(0, unix.TimerfdSettime(descriptor, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(wait))}, nil))
			must(timer.Read(expirations[:]))
		}
		// If the destination has closed, the opposite direction closes the source.
		_, _ = to.Write(next.data)
	}
}
