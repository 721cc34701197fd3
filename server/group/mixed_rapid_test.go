package group_test

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/chroniklog/chronik/server/group"
)

// While clients of all protocols come, go and restart, and writes and coordinators fail, two members never
// read the same partition. Afterward the group settles, and its log holds the same state.
func TestMixedGroupProperties(t *testing.T) { rapid.Check(t, mixedProperties) }

// FuzzMixedGroup lets the fuzzer choose the sequence of events.
func FuzzMixedGroup(f *testing.F) { f.Fuzz(rapid.MakeFuzz(mixedProperties)) }

func mixedProperties(t *rapid.T) {
	draw := func(n int, what string) int { return rapid.IntRange(0, n-1).Draw(t, what) }
	kinds := rapid.SampledFrom([]string{viaClassic, viaConsumer, viaHTTP})
	w := newMixedWorld(t, rapid.SampledFrom([]string{"cooperative-sticky", "range"}).Draw(t, "assignor"))
	w.start(viaClassic, "", "t")
	w.run(4)
	for range 30 + draw(150, "steps") {
		if len(w.clients) == 0 || len(w.clients) < 5 && draw(10, "start") == 9 {
			instance := []string{"", fmt.Sprint("i", w.ids)}[draw(2, "static")]
			w.request(w.start(kinds.Draw(t, "kind"), instance, wishes[draw(3, "topics")]...))
			w.check()
			continue
		}
		c := w.clients[draw(len(w.clients), "client")]
		switch draw(30, "action") {
		default:
			w.request(c)
		case 14, 15, 16, 17, 18:
			w.finishWrite(true, nil)
		case 19:
			w.finishWrite(draw(2, "reaches the log") == 0, errNotWritten)
		case 20:
			c.revoke()
		case 21:
			w.run(1)
		case 22, 23:
			w.leave(c)
		case 24:
			w.crash(c)
		case 25:
			if c.instance != "" {
				w.restart(c, kinds.Draw(t, "kind"))
			}
		case 26:
			w.now += int64(draw(8000, "ms"))
			w.step(group.Tick{})
		case 27, 28:
			w.failover(draw(len(w.writes)+1, "written"))
		case 29:
			if !c.busy && c.instance == "" { // a classic group ignores the topics of a restarted static member
				c.names, c.stable, c.joined = wishes[draw(3, "topics")], false, nil
			}
		}
		w.check()
	}
	if len(w.clients) > 0 {
		w.finishWrites()
		w.run(90) // long enough for the sessions of crashed clients to expire
		w.checkSettled()
	}
}
