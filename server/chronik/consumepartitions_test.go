package main

import (
	"context"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/test/wait"
)

// startConsume runs "consume t --follow" until the test ends.
func startConsume(t *testing.T, flags string, out io.Writer) (stderr *lockedBuffer) {
	stderr = new(lockedBuffer)
	ctx, interrupt := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { runRecycling(ctx, strings.Fields("consume t --follow "+flags), Streams{Out: out, Err: stderr}) })
	t.Cleanup(func() {
		interrupt()
		running.Wait()
	})
	return stderr
}

func TestFollowReadsAddedPartitionsFromTheirBeginning(t *testing.T) {
	withNode(t)
	must(t, "first\n", "produce", "t")
	var outputs []*lockedBuffer
	for _, flags := range []string{
		"", "--from latest", "--from -1", "--from 1", "--since 1h", "--from 1 --decode", "--from -1 --decode",
		"--from latest --where true", "--from latest --group g",
	} {
		out := new(lockedBuffer)
		startConsume(t, flags, out)
		wait.Until(t, "consume "+flags+" has started", func() bool {
			must(t, "probe\n", "produce", "t")
			return strings.Contains(out.String(), "probe")
		})
		outputs = append(outputs, out)
	}
	must(t, "", "topic", "alter", "t", "--partitions", "2")
	must(t, "a\nb\nc\n", "produce", "t", "--partition", "1")
	must(t, "probe\n", "produce", "t", "--partition", "0") // ends the waits for records
	for _, out := range outputs {
		out.awaitText(t, "a\nb\nc\n")
	}
}

// blockedOutput is a pipe whose reader is slow.
type blockedOutput struct {
	lockedBuffer
	flags string // of the command that writes to it
	until <-chan struct{}
}

func (o *blockedOutput) Write(b []byte) (int, error) {
	n, err := o.lockedBuffer.Write(b)
	<-o.until
	return n, err
}

func TestFollowReportsARecreatedTopic(t *testing.T) {
	withNode(t)
	must(t, "old\n", "produce", "t")
	blocked, resume := context.WithCancel(t.Context())
	defer resume()
	outputs := map[*blockedOutput]*lockedBuffer{}
	for _, flags := range []string{"", "-p 0", "-p 0 --from -1 --where true", "--from -1 --decode"} {
		out := &blockedOutput{flags: flags, until: blocked.Done()}
		outputs[out] = startConsume(t, flags, out)
		out.awaitText(t, "old")
	}
	must(t, "", "topic", "delete", "t")
	must(t, "new\nnew\n", "produce", "t")
	resume()
	for out, stderr := range outputs {
		wait.UntilState(t, "consume has failed", func() (bool, any) {
			// Without -p, the periodic check for added partitions may run while the topic does not exist.
			text := stderr.String()
			missing := !strings.Contains(out.flags, "-p") && strings.Contains(text, "unknown topic")
			return missing || strings.Contains(text, "topic t was deleted and re-created"), text
		})
		if got := out.String(); got != "old\n" {
			t.Errorf("printed %q", got)
		}
	}
}

func TestGroupMemberOmitsOnlyRecordsThatItHasPrinted(t *testing.T) {
	m := &member{printed: map[printedRecord]bool{}}
	old := client.GroupRecord{Topic: "t", Offset: 5, Value: new("old")}
	m.unseen([]client.GroupRecord{old})
	got := m.unseen([]client.GroupRecord{old, {Topic: "t", Value: new("new")}, {Topic: "t", Offset: 5, Value: new("new")}})
	if len(got) != 2 || *got[0].Value != "new" {
		t.Errorf("of a redelivered record and two of a re-created topic, it prints %+v", got)
	}
}
