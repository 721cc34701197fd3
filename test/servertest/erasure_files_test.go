package servertest

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/test/s3test"
	"github.com/chroniklog/chronik/test/wait"
)

// copies is a cluster of three nodes, its standby, and the bucket of both.
type copies struct {
	nodes  []*Node // the standby is the last
	bucket *s3test.Server
}

// search returns the files and objects that have a text, and counts the nodes and the bucket that have any.
func (c copies) search(text string) (names []string, places int) {
	for _, n := range c.nodes {
		files := filesWithText(text, n)
		names, places = append(names, files...), places+min(len(files), 1)
	}
	files := len(names)
	for key, data := range c.bucket.Objects() {
		if bytes.Contains(data, []byte(text)) {
			names = append(names, key)
		}
	}
	return names, places + min(len(names)-files, 1)
}

func (c copies) awaitEverywhere(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		wait.UntilState(t, text+" in every node and the bucket", func() (bool, any) {
			names, places := c.search(text)
			return places == len(c.nodes)+1, names
		})
	}
}

func (c copies) wantNowhere(t *testing.T, text string) {
	t.Helper()
	if names, _ := c.search(text); names != nil {
		t.Errorf("%s remains in %q", text, names)
	}
}

// awaitDone creates restore points until the earlier points have expired and an erasure is done.
func awaitDone(t *testing.T, n *Node, progress string) {
	t.Helper()
	wait.UntilState(t, "the end of the erasure", func() (bool, any) {
		createPoint(t, n)
		body := call(t, n, "GET "+progress, "").want(t, http.StatusOK).body
		return bytes.Contains(body, []byte(erasureDone)), string(body)
	})
}

func TestErasedValuesLeaveEveryFileAndObject(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	c := StartCluster(t, 3, append([]Option{withMirrors(t)}, withShortPoints(s)...)...)
	n, standby := c.Nodes[0], Start(t, withMirrors(t))
	all := copies{append(slices.Clone(c.Nodes), standby), s}
	topics := map[string]string{
		"plain": `"retention.ms":"-1"`, "table": `"cleanup.policy":"compact"`, "tiered": `"remote.storage.enable":"true"`, "jobs": `"retention.ms":"-1"`,
	}
	for name, configs := range topics {
		create(t, n, fmt.Sprintf(`{"name":%q,"partitions":1,"replication_factor":3,"configs":{"compression.type":"uncompressed",%s}}`, name, configs))
	}
	call(t, n, "PUT /v1/queues/work", `{"topics":["jobs"],"lock_ms":600000,"dead_letter_topic":"dead"}`, jsonType).want(t, http.StatusCreated)
	createMirror(t, standby, standbySettings(false, c.Nodes...))
	texts := []string{"SECRET-key", "SECRET-header", "SECRET-traceback"}
	for name := range topics {
		call(t, n, "POST /v1/topics/"+name+"/batches", fmt.Sprintf(`{"records":[{"key":"bob","value":"kept-%s"},
			{"key":"SECRET-key","value":"SECRET-%[1]s","headers":[{"name":"h","value":"SECRET-header"}]}]}`, name), jsonType).want(t, http.StatusOK)
		texts = append(texts, "SECRET-"+name)
	}
	storedAck(t, n, `{"reject":[{"receipt":%q,"traceback":"SECRET-traceback"}]}`, storedReceive(t, n, 2)["SECRET-jobs"].Receipt)
	awaitStandby(t, standby)
	createPoint(t, n)
	all.awaitEverywhere(t, texts...)

	// One node has moved the records to its segments, and misses the erasures.
	c.Nodes[2].Restart()
	c.Nodes[2].Kill()
	var erasures []string
	for name := range topics {
		wait.Until(t, "a leader of "+name, func() bool { return slices.Contains([]int32{1, 2}, partitions(t, n, name)[0].Leader) })
		erasures = append(erasures, requestErasure(t, n, name+"/records?key=SECRET-key&purge=true"))
	}
	awaitProgress(t, n, erasures[0], "the node is offline")
	c.Nodes[2].Restart()
	for _, progress := range erasures {
		awaitDone(t, c.Nodes[1], progress)
	}
	all.wantNowhere(t, "SECRET")

	awaitHealthyBackup(t, n)
	restored := restorePoint(t, s.URL(""), backup.Options{})
	for name := range topics {
		all.awaitEverywhere(t, "kept-"+name)
		wantRecords(t, restored, name, 0, "kept-"+name)
	}
}

func TestExpiredValuesLeaveEveryFileAndObject(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	c := StartCluster(t, 3, append([]Option{withMirrors(t)}, withShortPoints(s)...)...)
	n, standby := c.Nodes[0], Start(t, withMirrors(t))
	all := copies{append(slices.Clone(c.Nodes), standby), s}
	create(t, n, `{"name":"t","partitions":1,"replication_factor":3,"configs":{"compression.type":"uncompressed","chronik.erase.max.lag.ms":"1000"}}`)
	createMirror(t, standby, standbySettings(false, c.Nodes...))
	produce(t, n, "t?key=SECRET-key", "SECRET-first")
	produce(t, n, "t?key=bob", "kept-value")
	createPoint(t, n)
	all.awaitEverywhere(t, "SECRET-key", "SECRET-first")

	produce(t, n, "t?key=SECRET-key&ttl=1s", "SECRET-last")
	wait.UntilState(t, "the removal of the stream", func() (bool, any) {
		createPoint(t, n)
		names, _ := all.search("SECRET")
		return names == nil, names
	})
	all.awaitEverywhere(t, "kept-value")
	wantRecords(t, restorePoint(t, s.URL(""), backup.Options{}), "t", 0, "kept-value")
}

func TestErasureWaitsForAFormerReplica(t *testing.T) {
	parallel(t)
	c := StartCluster(t, 3, NoSync(), WithConfig(func(c *config.Config) { c.RetentionCheckInterval = shortest }))
	n := c.Nodes[0]
	create(t, n, `{"name":"t","partitions":1,"replication_factor":3}`)
	produce(t, n, "t?key=ada", "SECRET")
	call(t, n, "PUT /v1/topics/t/partitions/0/replicas", `{"replicas":[1,2]}`, jsonType).want(t, http.StatusAccepted)
	wait.Until(t, "the end of the move", func() bool { return len(partitions(t, n, "t")[0].Replicas) == 2 })
	awaitErased(t, n, requestErasure(t, n, "t/records?key=ada&purge=true"), c.Nodes...)
}
