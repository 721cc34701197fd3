package delivery

import (
	"testing"
	"time"
)

// The count of redrives identifies a delivery to a webhook endpoint.
func TestResendAfterAnUpgradeHasANewCount(t *testing.T) {
	f := newFixture(t, 1, nil)
	f.receive(0)
	f.ack(Reject, 0)
	f.writeLetters()
	f.Redrive()
	f.cfg.Outcomes = true
	seen := map[int]bool{0: true, 1: true}
	for range 2 { // the second time, a backup has lost the additions
		f.receive(0)
		f.ack(Accept, 0)
		f.sync()
		f.disk = f.disk.withoutAdditions()
		f.reload()
		f.Resend(Record{})
		n := f.Job(Record{}).Redrives
		if seen[n] {
			t.Fatalf("the count %d is used twice", n)
		}
		seen[n] = true
	}
}

func TestResendDoesNotRepeatAMembersOtherRecords(t *testing.T) {
	for want, then := range map[string]func(*fixture){
		"waiting 0":  func(*fixture) {},
		"locked 1":   func(f *fixture) { f.receive(1) },
		"accepted 1": func(f *fixture) { f.receive(1); f.ack(Accept, 1) },
	} {
		f := newFixture(t, 3, withOutcomes)
		f.request(Request{Member: "m", MaxRecords: 3})
		f.Cancel(1)
		f.Resend(Record{Offset: 1})
		then(f)
		valid := f.AcknowledgeMember("m", []Ack{{First: 0, Last: 2, Action: Accept}})
		if j := f.Job(Record{Offset: 1}); valid || j.State.String() != want[:len(want)-2] {
			t.Errorf("valid is %v with %+v, want %s", valid, j, want)
		}
		f.expectJobs(0, "accepted 1")
		f.expectJobs(2, "accepted 1")
	}
}

func TestNotesEndWithTheirRecords(t *testing.T) {
	f := newFixture(t, 4, withOutcomes)
	f.receive(0, 1, 2, 3)
	f.ack(Release, 0, 1, 3)
	f.ack(Reject, 2)
	f.writeLetters()
	f.receive(0, 1, 3)
	f.ack(Accept, 0, 3)
	f.Trim(3)
	f.expectJobs(2, "dead 1", "accepted 2")
	if f.notes.count != 2 {
		t.Errorf("the notes are %+v", f.notes.pages)
	}
	f.Trim(4)
	f.ForgetDead(map[int32]int64{2: maxOffset})
	if f.sync(); len(f.disk) != 2 {
		t.Errorf("the pages are %x", f.disk)
	}
}

func TestResendWhileTheDeadLetterIsBlocked(t *testing.T) {
	f := newFixture(t, 1, withOutcomes)
	f.receive(0)
	f.ack(Reject, 0)
	letter := f.TakeLetters()[0]
	f.LetterFailed(letter, "too large")
	f.Resend(Record{})
	f.LetterDone(letter, Location{})
	f.expectJobs(0, "waiting 0")
	f.receive(0)
}

func TestResendWaitsForTheWorkerWithItsKey(t *testing.T) {
	for action, order := range map[Action][]int64{Accept: {0, 2}, Release: {0, 1, 2}} {
		f := newFixture(t, 0, func(c *Config) { c.Outcomes, c.OrderByKey = true, true })
		f.add(3, Record{Key: 7})
		f.receive(0)
		f.ack(Accept, 0)
		f.sync()
		f.receive(1)
		f.Resend(Record{Key: 7})
		f.receive()
		f.ack(action, 1)
		for _, offset := range order {
			f.sync()
			f.pass(time.Second)
			f.receive(offset)
			f.ack(Accept, offset)
		}
	}
}

func TestPurgedJobsStayCanceledWhenTheFilterChanges(t *testing.T) {
	f := newFixture(t, 1, func(c *Config) { c.Outcomes, c.Filter = true, 7 })
	f.receive(0)
	f.ack(Accept, 0)
	f.Purge(100, false)
	f.cfg.Filter = 8
	f.Configure(f.cfg)
	f.expectJobs(0, "done -1", "canceled 0")
}
