package backup

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/storage/record"
)

// changingLeader has one partition, with a letter for each record and "-" for a compacted one. The log changes
// just before or after its first end is chosen. Each upload copies all of it.
type changingLeader struct {
	pointCluster
	store              *objstore.Store
	policy             string
	log, before, after string
	epoch, nextEpoch   int32
	hidden             int // from this many reads of the metadata
}

func (c *changingLeader) Confirm(context.Context) error { return nil }

func (c *changingLeader) Backup(context.Context) (client.ClusterBackup, error) {
	if c.hidden--; c.hidden >= 0 {
		return client.ClusterBackup{}, nil
	}
	return client.ClusterBackup{Topics: []client.TopicBackup{{ID: idA, Name: "t", Partitions: 1, Configs: map[string]string{"cleanup.policy": c.policy}}}}, nil
}

func (c *changingLeader) Topic(_ context.Context, name string) (client.Topic, error) {
	if name != "t" {
		return client.Topic{}, &client.Problem{Code: "unknown_topic"}
	}
	return client.Topic{ID: idA}, nil
}

func (c *changingLeader) BackupPoint(context.Context, string, int32) (client.BackupPoint, error) {
	change := func(to *string) {
		if *to != "" {
			c.log, c.epoch, *to = *to, c.nextEpoch, ""
		}
	}
	change(&c.before)
	defer change(&c.after)
	return client.BackupPoint{End: int64(len(c.log)), LeaderEpoch: c.epoch}, nil
}

func (c *changingLeader) Fetch(_ context.Context, req client.FetchRequest) (client.Fetched, error) {
	f, b := client.Fetched{HighWatermark: int64(len(c.log))}, record.NewBuilder(record.CodecNone)
	for offset := req.Offset; offset < f.HighWatermark; offset++ {
		if b.Reset(offset, 0); c.log[offset] != '-' {
			b.Append(0, nil, []byte{c.log[offset]}, nil)
			f.Batches = b.Build(f.Batches)
		}
	}
	return f, nil
}

func (c *changingLeader) Upload(ctx context.Context, _ string, _ int32, _ restorepoint.Upload) (restorepoint.Uploaded, error) {
	f, _ := c.Fetch(ctx, client.FetchRequest{})
	b := logobject.NewBuilder([16]byte{}, 0, logobject.Key{}, 0)
	_ = b.Add(f.Batches)
	key, parts := b.Finish(b.Next(), logobject.Horizon{})
	return restorepoint.Uploaded{Ref: logobject.Ref{Head: key.Link}, LeaderEpoch: c.epoch}, c.store.Put(ctx, logobject.Dir(idA, 0)+key.String(), parts...)
}

func TestPointOfAChangingLog(t *testing.T) {
	for name, c := range map[string]struct {
		changingLeader
		want string
	}{
		"objects continue beyond the end":      {changingLeader{policy: "delete", after: "abc"}, "ab"},
		"an election replaces pinned records":  {changingLeader{policy: "delete", after: "aXY", nextEpoch: 1}, "back up t/0: its leader changed"},
		"a restore completes after the ends":   {changingLeader{policy: "delete", epoch: 2, hidden: 4}, "ab"},
		"records follow the upload":            {changingLeader{policy: "compact", before: "abc", after: "abcd"}, "abc"},
		"a tombstone expires after the upload": {changingLeader{policy: "compact", before: "-b-d"}, "bd"},
		"a successor follows the end":          {changingLeader{policy: "compact", before: "abc", after: "ab-d"}, "abd"},
		"an election replaces uploaded ones":   {changingLeader{policy: "compact", before: "aXY", nextEpoch: 1}, "aXY"},
	} {
		url := "file://" + t.TempDir()
		c.log = "ab"
		c.store, _ = objstore.Open(url)
		_, err := TakePoint(t.Context(), &c.changingLeader, PointOptions{
			Options: Options{Now: func() time.Time { return time.Unix(1, 0) }}, Store: c.store, Staging: t.TempDir(), Number: 1,
			Keys: func(string) []secret.BackupKey { return nil },
		})
		got := fmt.Sprint(err)
		if err == nil {
			got = restoredLetters(t, url)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func restoredLetters(t *testing.T, url string) string {
	src, m, err := openVerified(t.Context(), url, Options{}, nil)
	if err != nil {
		return err.Error()
	}
	defer src.close()
	var letters strings.Builder
	err = eachBatch(src, m.Logs[0].file(), io.Discard, func(batch []byte, _ record.Header) error {
		return letters.WriteByte(batch[len(batch)-2]) // the value precedes the count of headers
	})
	if err != nil {
		t.Fatal(err)
	}
	return letters.String()
}
