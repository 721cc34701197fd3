package main

import (
	"bytes"
	"context"
	"net"
	"time"
)

// startRelay returns an address that leads to target with the given round trip, until ctx ends.
func startRelay(ctx context.Context, target string, roundTrip time.Duration) (string, error) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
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
			go forwardDelayed(far, near, roundTrip/2)
			go forwardDelayed(near, far, roundTrip/2)
		}
	}()
	return listener.Addr().String(), nil
}

// forwardDelayed reads ahead, so that the delay does not limit the throughput.
func forwardDelayed(to, from net.Conn, delay time.Duration) {
	defer to.Close()
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 256)
	go func() {
		defer close(chunks)
		for buffer := make([]byte, 64<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	}()
	for c := range chunks {
		time.Sleep(time.Until(c.due))
		_, _ = to.Write(c.data) // After a failure, the other direction closes from.
	}
}
