package servertest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/s3test"
)

func gapsText(gaps []backup.Gap) string {
	var list []string
	for _, g := range gaps {
		list = append(list, fmt.Sprintf("%s/%d %v", g.Topic, g.Partition, g.Offsets))
	}
	return strings.Join(list, ", ")
}

// acceptingGaps fails the test unless a restore reports exactly these gaps.
func acceptingGaps(t *testing.T, want string) backup.Options {
	var got string
	t.Cleanup(func() {
		if got != want {
			t.Errorf("the gaps are %q, want %q", got, want)
		}
	})
	return backup.Options{AllowGaps: true, Damaged: func(gaps []backup.Gap) { got = gapsText(gaps) }}
}

// offsetsIn returns the range of a log object.
func offsetsIn(key string) (first, next int) {
	fields := strings.Split(path.Base(key), "-")
	next, _ = strconv.Atoi(fields[0])
	first, _ = strconv.Atoi(fields[1])
	return first, next
}

func committedRecords(t *testing.T, n *Node, topic string) map[int64]string {
	t.Helper()
	all := map[int64]string{}
	for query := "from=earliest"; ; {
		records := read(t, n, topic, 0, query).Records
		if len(records) == 0 {
			return all
		}
		for _, r := range records {
			all[r.Offset], query = r.Value, fmt.Sprint("offset=", r.Offset+1)
		}
	}
}

func TestRestoreChoosesTopicsOrAcceptsGaps(t *testing.T) {
	parallel(t)
	s, full := s3test.Start(t), s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	produce(t, n, "orders", "order")
	for _, value := range []string{"first", "second", "third"} {
		produce(t, n, "debug", value)
		createPoint(t, n)
	}
	call(t, n, "PUT /v1/groups/g/offsets", `{"topic":"debug","to":"latest"}`, jsonType).want(t, http.StatusOK)
	createPoint(t, n)
	if _, err := backup.Take(t.Context(), checked(t, n), full.URL(""), backupOptions()); err != nil {
		t.Fatal(err)
	}
	for _, store := range []*s3test.Server{s, full} {
		for _, key := range objectKeys(store, "logs/") {
			store.Set(key, bytes.ReplaceAll(store.Objects()[key], []byte("second"), []byte("secone")))
		}
		_, err := backup.Verify(t.Context(), store.URL(""), backup.Options{})
		for _, want := range []string{`topic "debug", partition 0, offsets 1 to 1`, "--allow-gaps", "--exclude-topic", "--topic"} {
			wantFailure(t, err, want)
		}
		_, err = backup.Verify(t.Context(), store.URL(""), backup.Options{ExcludedTopics: []string{"debuk"}})
		wantFailure(t, err, `no topic "debuk"`)
		for _, o := range []backup.Options{{Topics: []string{" orders"}}, {ExcludedTopics: []string{"debug"}}} {
			restored := restorePoint(t, store.URL(""), o)
			wantRecords(t, restored, "orders", 0, "order")
			call(t, restored, "GET /v1/topics/debug", "").want(t, http.StatusNotFound)
		}
		wantRecords(t, restorePoint(t, store.URL(""), acceptingGaps(t, "debug/0 1")), "debug", 0, "first", "third")
	}
	startRestore(t, n, "strict", `{"source":"debug"}`)
	if r := awaitRestore(t, n, "strict", "failed"); !strings.Contains(r.Error, "--allow-gaps") {
		t.Error(r.Error)
	}
	if r := restoreTopic(t, n, "copy", `{"source":"debug","allow_gaps":true}`); gapsText(r.Gaps) != "debug/0 1" || r.GapCount != 1 {
		t.Errorf("%+v", r)
	}
	wantRecords(t, n, "copy", 0, "first", "third")
}

func TestFlippedBitInARestorePointCostsOneBlock(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	fillTiered(t, n, "t", 0, 60)
	createPoint(t, n)
	key := objectKeys(s, "/logs/")[0]
	flipBit(s, key)
	wantTiered(t, restorePoint(t, s.URL(""), acceptingGaps(t, "t/0 14 to 27")), "t", append(numbers(0, 14), numbers(28, 60)...))

	// A resumed restore would keep the hole without reporting it.
	target := Start(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := backup.Restore(ctx, checked(t, target), s.URL(""), backup.Options{AllowGaps: true, Progress: func(backup.Progress) { cancel() }})
	wantFailure(t, err, "canceled")
	flipBit(s, key)
	_, err = backup.Restore(t.Context(), checked(t, target), s.URL(""), backup.Options{AllowGaps: true})
	wantFailure(t, err, "the gaps must be the same")
}

// interleaveTransactions writes to t from three producers, whose values say how their transactions end.
func interleaveTransactions(t *testing.T, n *Node, rng *rand.Rand, padding int, afterStep func()) {
	t.Helper()
	var clients [3]*kgo.Client
	var outcomes [3]string
	for i := range clients {
		clients[i] = tieredClient(t, n, kgo.TransactionalID(fmt.Sprint(i)), kgo.ProducerBatchCompression(kgo.NoCompression()))
	}
	const steps = 90
	for step := range steps + len(clients) {
		var err error
		i, ends := rng.IntN(len(clients)), rng.IntN(3) == 0
		if step >= steps {
			i, ends = step-steps, true
		}
		if ends {
			err = clients[i].EndTransaction(t.Context(), outcomes[i] == "commit")
			outcomes[i] = ""
		} else {
			if outcomes[i] == "" {
				outcomes[i], err = []string{"commit", "abort"}[rng.IntN(2)], clients[i].BeginTransaction()
			}
			err = cmp.Or(err, clients[i].ProduceSync(t.Context(), kgo.StringRecord(outcomes[i]+strings.Repeat(".", padding))).FirstErr())
		}
		if err != nil {
			t.Fatal(err)
		}
		afterStep()
	}
	awaitMarkers(t, n)
}

func TestRestoreWithGapsKeepsOutcomesOfTransactions(t *testing.T) {
	parallel(t)
	s, full, rng := s3test.Start(t), s3test.Start(t), rand.New(rand.NewPCG(1, 1))
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	create(t, n, `{"name":"t"}`)
	interleaveTransactions(t, n, rng, 0, func() { createPoint(t, n) })
	createPoint(t, n)
	if _, err := backup.Take(t.Context(), checked(t, n), full.URL(""), backupOptions()); err != nil {
		t.Fatal(err)
	}
	want, objects, files := committedRecords(t, n, "t"), s.Objects(), full.Objects()
	target := Start(t)
	for round := range 24 {
		from, missing := s, map[int64]bool{}
		for _, key := range objectKeys(full, ".log") {
			if data := slices.Clone(files[key]); round%3 == 0 { // damages some markers
				for at := range data {
					if bytes.HasPrefix(data[at:], []byte(record.MarkerHeader)) && rng.IntN(4) == 0 {
						data[at]++
					}
				}
				from = full
				full.Set(key, data)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(objects)) {
			s.Set(key, objects[key])
			if strings.Contains(key, "/logs/") && rng.IntN(4) == 0 {
				s.Set(key, nil)
				for _, offset := range numbers(offsetsIn(key)) {
					missing[int64(offset)] = true
				}
			}
		}
		name := fmt.Sprint("round-", round)
		r, err := backup.RestoreTopic(t.Context(), checked(t, target), from.URL(""), backup.TopicOptions{Options: backup.Options{AllowGaps: true}, Source: "t", Name: name})
		if err != nil {
			t.Fatal(name, err)
		}
		produce(t, target, name, "later")
		got := committedRecords(t, target, name)
		for offset := range r.TotalOffsets {
			named := slices.ContainsFunc(r.Gaps, func(g backup.Gap) bool { return g.Offsets.Contains(offset) })
			if got[offset] != want[offset] && (got[offset] != "" || !named) || from == s && named != missing[offset] {
				t.Fatalf("%s: offset %d has %q, want %q; the gaps are %s", name, offset, got[offset], want[offset], gapsText(r.Gaps))
			}
		}
		// A new replica derives the open transactions from the batches.
		open := map[int64]bool{}
		stored, err := target.Broker.Copy(name, 0, 0, 1<<20)
		for rest := stored.Batches; len(rest) > 0; {
			h, _ := record.ParseHeader(rest)
			open[h.ProducerID], rest = h.Transactional() && !h.Control(), rest[h.Size():]
		}
		if err != nil || got[r.TotalOffsets] != "later" || slices.Contains(slices.Collect(maps.Values(open)), true) {
			t.Fatalf("%s: a transaction is still open: %v, %v", name, open, err)
		}
	}
}

func TestAttachWithALostObject(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	old, _ := backedUpTiered(t, withLastingPoints(s)...)
	old.Kill()
	key := objectKeys(s, "/logs/")[2]
	first, next := offsetsIn(key)
	s.Set(key, nil)
	n := Start(t, withLastingPoints(s)...)
	_, err := attach(t, n, s.URL(""), backup.Options{})
	wantFailure(t, err, "--allow-gaps")
	if attached := mustAttach(t, n, s.URL(""), backup.Options{AllowGaps: true}); attached.Offsets != int64(first) {
		t.Errorf("%+v, want %d offsets", attached, first)
	}
	createPoint(t, n)
	for _, restored := range []*Node{n, restorePoint(t, s.URL(""), backup.Options{})} {
		wantTiered(t, restored, "t", append(numbers(0, first), numbers(next, 20)...))
	}
}

func TestRestorePointIdentifiesTheCopyOfACompactedTopic(t *testing.T) {
	parallel(t)
	s := s3test.Start(t)
	n := Start(t, withStore(s.URL(""), 0, time.Hour))
	create(t, n, `{"name":"t","configs":{"cleanup.policy":"compact"}}`)
	for i := range 3 {
		fillTiered(t, n, "t", 2*i, 2*i+2)
		createPoint(t, n)
	}
	keys := objectKeys(s, "/logs/")
	s.Set(keys[1], nil)
	s.Set(fmt.Sprintf("%s/%019d-%019[3]d-%010[3]d-%019[3]d-%019[3]d-%010[3]d-%010[3]d", path.Dir(keys[0]), 3, 0), []byte("another copy"))
	wantTiered(t, restorePoint(t, s.URL(""), acceptingGaps(t, "t/0 2 to 3")), "t", []int{0, 1, 4, 5})
}
