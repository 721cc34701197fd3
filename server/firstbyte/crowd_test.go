package firstbyte

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

func say(t *testing.T, c net.Conn, text string) net.Conn {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
	return c
}

// hello is the first message of a TLS client.
func hello(t *testing.T) string {
	t.Helper()
	client, server := net.Pipe()
	defer server.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = tls.Client(client, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(t.Context()) // it gets no answer
	}()
	text := make([]byte, 16<<10)
	n, err := server.Read(text) // a pipe gives what was written at once
	if err != nil {
		t.Fatal(err)
	}
	_ = server.Close()
	<-done
	return string(text[:n])
}

// stalled fails unless the other side closes, whatever it has said before.
func stalled(t *testing.T, what string, c net.Conn) {
	t.Helper()
	_, err := io.Copy(io.Discard, c)
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		t.Errorf("%s: not closed", what)
	}
}

// dialFrom comes from another loopback address.
func dialFrom(t *testing.T, l net.Listener, from string) net.Conn {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c, err := d.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil && runtime.GOOS != "linux" {
		t.Skipf("only 127.0.0.1 is there: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(bound))
	return c
}

// late reads nothing before it may.
type late struct {
	net.Conn
	may chan struct{}
}

func (l late) Read(p []byte) (int, error) {
	<-l.may
	return l.Conn.Read(p)
}

// One address can't take the places of others, whatever it says at first: the slowest
// client of another one, who came first, gets his answer.
func TestOneAddressTakesNoOthersPlace(t *testing.T) {
	t.Parallel()
	for name, begin := range map[string]string{"silent": "", "a byte of TLS": "\x16", "a whole first message": hello(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := echo(t, Options{strangers: 4})
			slow := late{dialFrom(t, l, "127.0.0.1"), make(chan struct{})}
			secured := tls.Client(slow, &tls.Config{InsecureSkipVerify: true})
			shaken := make(chan error, 1)
			if len(begin) > 1 { // he is in the middle of his handshake, too
				go func() { shaken <- secured.HandshakeContext(t.Context()) }()
				wait.Until(t, "one unauthenticated connection", func() bool {
					l.mu.Lock()
					defer l.mu.Unlock()
					return l.strangers.all.Len() == 1
				})
			}
			const flood = 12
			closed := make(chan error, flood)
			for range flood {
				c := say(t, dialFrom(t, l, "127.0.0.2"), begin)
				go func() {
					_, err := io.Copy(io.Discard, c)
					closed <- err
				}()
			}
			for range flood - 3 { // they may come in another order than they began
				if err := <-closed; errors.Is(err, os.ErrDeadlineExceeded) {
					t.Fatal("the other address has no place left")
				}
			}
			close(slow.may)
			if len(begin) <= 1 {
				shaken <- secured.HandshakeContext(t.Context())
			}
			if err := <-shaken; err != nil {
				t.Fatalf("the other address: %v", err)
			}
			if _, err := io.ReadFull(say(t, secured, "x"), make([]byte, 1)); err != nil {
				t.Errorf("the other address: %v", err)
			}
		})
	}
}

// Who goes is the oldest of those who hold at least their share. A network of IPv6 is
// one neighbour, since one machine has all of its addresses.
func TestCrowd(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		come []string
		gone int // which of them, from 0
	}{
		"all alike":       {[]string{"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"}, 0},
		"one has most":    {[]string{"10.0.0.1", "10.0.0.2", "10.0.0.2", "10.0.0.2"}, 1},
		"two have more":   {[]string{"10.0.0.1", "10.0.0.3", "10.0.0.3", "10.0.0.2", "10.0.0.2"}, 1},
		"one network":     {[]string{"fd00:1::1", "fd00:2::1", "fd00:2::2", "fd00:2::ffff:1"}, 1},
		"without address": {[]string{"10.0.0.1", "", "", ""}, 1},
	} {
		c, conns := newCrowd(len(tc.come)), []*Conn{}
		for _, from := range tc.come {
			conn := new(Conn)
			if from != "" {
				conn.from = netip.MustParseAddr(from)
			}
			if gone := c.enter(conn); gone != nil {
				t.Errorf("%s: one goes while there is room", name)
			}
			conns = append(conns, conn)
		}
		one := &Conn{from: netip.MustParseAddr("10.9.9.9")}
		if gone := c.enter(one); gone != conns[tc.gone] || gone.place != nil || c.all.Len() != len(tc.come) {
			t.Errorf("%s: not number %d goes", name, tc.gone)
		}
		for _, conn := range append(conns, one) {
			c.leave(conn)
		}
		if c.all.Len() != 0 || len(c.from) != 0 {
			t.Errorf("%s: %d connections and %d addresses are left", name, c.all.Len(), len(c.from))
		}
	}
}

// Strangers get less than half of few places.
func TestPlaces(t *testing.T) {
	t.Parallel()
	for places, want := range map[int]int{0: maxStrangers, 1: 1, 256: 96, 16384: maxStrangers} {
		o := Options{Places: places}
		if most := o.most(); most != want {
			t.Errorf("of %d places: %d", places, most)
		}
	}
	if maxStrangers < 5000 {
		t.Error("after a restart 5,000 clients behind one balancer come at once")
	}
}
