//go:build !linux

package http1

import "net"

// Without detectsHangup, a request of Options.Waits is watched from its start, as in net/http.
const detectsHangup = false

func hungUp(net.Conn) bool { return false }
