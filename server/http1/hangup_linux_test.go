package http1

import (
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

// CheckClient notices a disconnect that no watch has seen, even behind unread input.
func TestCheckClient(t *testing.T) { each(t, checkClient) }

func checkClient(t *testing.T, loop bool) {
	s := newStage(t, loop, time.Minute, time.Minute, time.Minute)
	c := s.looped()
	s.send(c, strings.Replace(post, "/mine", "/waits", 1))
	served := (<-s.came).Context().Value(connKey{}).(*conn)
	s.send(c, "unread") // the watch ends after one byte
	_ = c.Close()
	wait.Until(t, "the end of the input", func() bool { return hungUp(served.socket) })
	s.turn <- "lost"
	if <-s.checked == nil {
		t.Error("the context is not canceled")
	}
}
