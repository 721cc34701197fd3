package source

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestDeadlinesLimitTheTimeWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		conn := newProgressConn(near, new(atomic.Int64))
		defer conn.Close()
		go func() {
			for _, transfer := range []func([]byte) (int, error){far.Read, far.Write} {
				for range 10 {
					time.Sleep(10 * time.Second)
					_, _ = transfer(make([]byte, writePiece))
				}
			}
		}()
		_ = conn.SetWriteDeadline(time.Now().Add(RequestTimeout))
		if _, err := conn.Write(make([]byte, 10*writePiece)); err != nil {
			t.Error(err)
		}
		began := time.Now()
		_ = conn.SetReadDeadline(began.Add(RequestTimeout))
		got, err := io.ReadAll(conn)
		if len(got) != 10*writePiece || !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != 100*time.Second+RequestTimeout {
			t.Errorf("%d bytes in %v: %v", len(got), time.Since(began), err)
		}

		began = time.Now()
		_ = conn.SetDeadline(began)
		conn.read.renew()
		if _, err := conn.Read(got); err == nil || time.Since(began) > 0 {
			t.Errorf("a canceled read took %v: %v", time.Since(began), err)
		}
	})
}

func TestRaisedThrottleAppliesAtOnce(t *testing.T) {
	var throttle Throttle
	throttle.SetRate(1 << 10)
	throttle.Charge(1 << 20)
	throttle.SetRate(1 << 20)
	if wait := throttle.Charge(1); wait > time.Second {
		t.Error(wait)
	}
}

func TestWindowFitsTheLink(t *testing.T) {
	const far = 80 * time.Millisecond
	var w Window
	for _, link := range []struct { // Each continues with the window of the one before.
		delay                      time.Duration
		rate, backlog, least, most int
	}{
		{far, 250_000, MaxFetch, 700_000, 750_000},
		{far, 1e9, MaxFetch, MaxFetch, MaxFetch},
		{far, 1e9, 0, NearFetch, NearFetch},
		{far, 1000, MaxFetch, minFetch, minFetch},
		{time.Millisecond, 1e9, MaxFetch, NearFetch, NearFetch},
	} {
		for range 5 {
			n := min(w.Size(), link.backlog)
			w.Observe(n, link.delay+time.Duration(n)*time.Second/time.Duration(link.rate))
		}
		if w.Size() < link.least || w.Size() > link.most {
			t.Errorf("%+v: %d", link, w.Size())
		}
	}
}
