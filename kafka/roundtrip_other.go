//go:build !linux

package kafka

import (
	"net"
	"time"
)

func roundTrip(net.Conn) time.Duration { return assumedRoundTrip }
