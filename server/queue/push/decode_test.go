package push

import (
	"testing"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
)

func TestExpandingRecordsWaitForTheBudget(t *testing.T) {
	d := dispatcher{s: new(Service), owner: new(auth.Identity), queue: new(queue.Queue), expands: true}
	d.queue.Settings.Push = &queue.Push{Decoded: true, Concurrency: 1}
	var others load
	if d.s.budget.add(&others, 1, maxBytes-1); d.awaitsMemory() {
		t.Error("the queue waits although the budget is not full")
	}
	if d.s.budget.add(&others, 1, 1); d.room() != (load{}) {
		t.Errorf("a full budget leaves the room %+v", d.room())
	}
}
