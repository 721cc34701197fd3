package main

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chroniklog/chronik/test/internal/relay"
)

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
		r, err := relay.Listen(from, to, &state.links[i], preciseTimer)
		if err != nil {
			return err
		}
		defer r.Close()
	}
	<-ctx.Done()
	return nil
}

// startRelay returns an address that leads to target with the given round trip, until ctx ends.
func startRelay(ctx context.Context, target string, roundTrip time.Duration) (string, error) {
	var link relay.Link
	link.RoundTrip.Store(int64(roundTrip))
	r, err := relay.Listen("127.0.0.1:0", target, &link, preciseTimer)
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, r.Close)
	return r.Address(), nil
}

// preciseTimer is a relay.Timer for delays below a millisecond.
func preciseTimer(ctx context.Context) (sleep func(time.Duration), err error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	timer := os.NewFile(uintptr(fd), "timer")
	context.AfterFunc(ctx, func() { timer.Close() })
	var expirations [8]byte
	return func(wait time.Duration) {
		if setTimer(fd, wait) == nil {
			_, _ = timer.Read(expirations[:]) // It fails only after Close.
		}
	}, nil
}

// setTimer makes a timerfd readable after wait, and not before.
func setTimer(fd int, wait time.Duration) error {
	return unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(max(int64(wait), 1))}, nil)
}
