//go:build !linux

package wire

import (
	"net"
	"time"
)

// setUserTimeout does nothing on this platform, so the system's retransmission timeout applies.
func setUserTimeout(*net.TCPConn, time.Duration) error { return nil }
