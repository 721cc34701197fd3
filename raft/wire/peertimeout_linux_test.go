package wire

import (
	"context"
	"errors"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// cable moves the calling goroutine into a private network namespace, which the test can disconnect.
func cable(t *testing.T) (plugged func(bool)) {
	t.Helper()
	if os.Getenv("CHRONIK_TEST_ROOT") == "" || os.Getuid() != 0 {
		t.Skip("a network of its own needs root: make test-root")
	}
	runtime.LockOSThread() // never unlocked, so the thread exits with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skip("no network of its own here: ", err)
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	plugged = func(up bool) {
		t.Helper()
		lo, err := unix.NewIfreq("lo")
		if err != nil {
			t.Fatal(err)
		}
		if up {
			lo.SetUint16(unix.IFF_UP | unix.IFF_RUNNING)
		}
		if err := unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, lo); err != nil {
			t.Fatal(err)
		}
	}
	plugged(true)
	return plugged
}

// A peer is partitioned without closing anything. Both sides close the connection, idle or not.
func TestConnectionToAVanishedPeerEnds(t *testing.T) {
	for _, c := range []struct {
		name string
		busy bool
	}{{"idle", false}, {"busy", true}} {
		t.Run(c.name, func(t *testing.T) {
			plugged := cable(t)
			ended := make(chan string, 2)
			reads := func(side string, c *Conn) {
				_, _ = c.Read(MaxFrame)
				ended <- side
			}
			node := func() *Endpoint {
				l, err := net.Listen("tcp", "127.0.0.1:0")
				if err != nil {
					t.Fatal(err)
				}
				e := New(Options{Listener: l, peerTimeout: 2 * time.Second})
				t.Cleanup(func() { _ = e.Close() })
				return e
			}
			server, client := node(), node()
			accepted := make(chan *Conn, 1)
			server.Handle(ClassReplication, func(_ context.Context, c *Conn) {
				accepted <- c
				reads("accepted", c)
			})
			server.Serve()
			dialed, err := client.Dial(t.Context(), server.Addr().String(), ClassReplication, Identity{})
			if err != nil {
				t.Fatal(err)
			}
			go reads("dialed", dialed)
			other := <-accepted
			plugged(false)
			if c.busy {
				for _, c := range []*Conn{dialed, other} {
					if err := c.Send([]byte("lost")); err != nil {
						t.Fatal(err)
					}
				}
			}
			began := time.Now()
			for range 2 {
				select {
				case side := <-ended:
					t.Logf("the %s side ended after %v", side, time.Since(began))
				case <-time.After(20 * time.Second):
					t.Fatal("a connection is still held")
				}
			}
		})
	}
}

// A peer's process is paused while its kernel still responds. A sender times out as if the host were down.
func TestSendingToAStoppedPeerEnds(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := endpoint(t, Identity{}, 0, 0)
	client := New(Options{Listener: l, peerTimeout: time.Second})
	defer client.Close()
	server.Handle(ClassReplication, func(ctx context.Context, _ *Conn) { <-ctx.Done() })
	c, err := client.Dial(t.Context(), server.Addr().String(), ClassReplication, Identity{})
	if err != nil {
		t.Fatal(err)
	}
	held := time.AfterFunc(20*time.Second, func() {
		t.Error("the sender is still held")
		_ = c.Close()
	})
	defer held.Stop()
	for msg := make([]byte, 1<<20); err == nil; {
		err = c.Send(msg)
	}
	if !errors.Is(err, unix.ETIMEDOUT) {
		t.Error(err)
	}
}
