package backup

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/storage/record"
)

func TestUnreadableQueueState(t *testing.T) {
	dir := t.TempDir()
	taken, err := begin(t.Context(), nil, dir, Options{Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	id := uuidText([16]byte{1})
	taken.m.Cluster.Topics, taken.m.Logs = []client.TopicBackup{{ID: id, Name: queueStateTopic}}, []Log{{TopicID: id}}
	l := &logTaking{t: taken, log: &taken.m.Logs[0], quiet: true}
	key, page := staterecord.Key{Topic: [16]byte{2}}, []byte{0xff}

	states := staterecord.Table{}
	states.Ensure(key).SetPage(0, page)
	err = l.writeStates(states, map[statePartition]int64{{uuidText(key.Topic), 0}: 10})
	if err != nil || l.log.Records != 0 || len(taken.m.Skipped) != 1 {
		t.Errorf("a backup wrote %d records and skipped %q: %v", l.log.Records, taken.m.Skipped, err)
	}

	b := record.NewBuilder(record.CodecNone)
	b.Reset(0, 0)
	staterecord.AddPage(b, 0, key, 0, page)
	if err := l.finish(l.write(b.Build(nil), 1)); err != nil {
		t.Fatal(err)
	}
	if err := verifyQueueState(dirSource{root}, taken.m); !errors.Is(err, ErrCorrupt) {
		t.Errorf("verification: %v", err)
	}
}
