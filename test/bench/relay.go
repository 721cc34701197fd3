package main

import (
	"bytes"
	"context"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// link is the setting and the counter of one relayed address.
type link struct {
	roundTrip atomic.Int64 // nanoseconds
	bytes     atomic.Int64 // in both directions
}

// relayMain relays for a profile. Its arguments are the profile's file and one FROM=TO for each link.
func relayMain(ctx context.Context, args []string) error {
	state, err := mapProfile(args[0])
	if err != nil {
		return err
	}
	runtime.GOMAXPROCS(1) // A second thread would only add wake-ups.
	debug.SetGCPercent(1000)
	wakePromptly()
	for i, route := range args[1:] {
		from, to, _ := strings.Cut(route, "=")
		if _, err := state.links[i].relay(ctx, from, to); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return nil
}

// startRelay returns an address that leads to target with the given round trip, until ctx ends.
func startRelay(ctx context.Context, target string, roundTrip time.Duration) (string, error) {
	var l link
	l.roundTrip.Store(int64(roundTrip))
	return l.relay(ctx, "127.0.0.1:0", target)
}

func (l *link) relay(ctx context.Context, address, target string) (string, error) {
	listener, err := net.Listen("tcp4", address)
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	go func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp4", target)
			if err != nil {
				near.Close()
				continue
			}
			context.AfterFunc(ctx, func() { near.Close() })
			go l.forward(far, near)
			go l.forward(near, far)
		}
	}()
	return listener.Addr().String(), nil
}

// forward reads ahead, so that the delay does not limit the throughput.
func (l *link) forward(to, from net.Conn) {
	defer to.Close()
	// Go's own timers round up to a millisecond in an idle process.
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return
	}
	timer := os.NewFile(uintptr(fd), "timer")
	defer timer.Close()
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		for buffer := make([]byte, 256<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			l.bytes.Add(int64(n))
			due := time.Now().Add(time.Duration(l.roundTrip.Load() / 2))
			chunks <- chunk{bytes.Clone(buffer[:n]), due}
		}
	}()
	var expirations [8]byte
	for c := range chunks {
		if wait := time.Until(c.due); wait > 0 && setTimer(fd, wait) == nil {
			_, _ = timer.Read(expirations[:]) // It fails only after Close.
		}
		_, _ = to.Write(c.data) // After a failure, the other direction closes from.
	}
}

// setTimer makes a timerfd readable after wait, and not before.
func setTimer(fd int, wait time.Duration) error {
	return unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(max(int64(wait), 1))}, nil)
}
