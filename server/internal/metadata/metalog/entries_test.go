package metalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// memoryMetadata applies each command to an image at once.
type memoryMetadata struct {
	emptyMetadata
	image    *meta.Image
	commands uint64
	syncs    int
}

func openInMemory() (*Log, *memoryMetadata) {
	l, m := New(&domain.Options{Node: 1}), &memoryMetadata{image: meta.NewImage()}
	l.Open(m)
	return l, m
}

func (m *memoryMetadata) View(read func(*meta.Image)) { read(m.image) }

func (m *memoryMetadata) Quorum(ctx context.Context) (raft.Quorum, error) {
	m.syncs++
	return raft.Quorum{}, cmp.Or(m.err, ctx.Err())
}

func (m *memoryMetadata) Propose(_ context.Context, cmd meta.Command) (meta.Result, error) {
	m.commands++
	encoded := meta.Encode(meta.Request{}, cmd)
	if len(encoded) > meta.MaxCommand {
		return meta.Result{}, meta.ErrInvalidCommand
	}
	res, _, _, err := m.image.Apply(m.commands, encoded)
	return res, cmp.Or(err, res.Err())
}

func TestRequireFormat(t *testing.T) {
	const needed, timeout = byte(format.Schedules), time.Minute
	notUpgraded := errors.New("not upgraded")
	for _, tc := range []struct {
		name       string
		nodes      meta.NodeID
		now, later byte // the agreed version at the call, and one second later
		want       error
		waits      time.Duration
	}{
		{"agreed", 2, needed, needed, nil, 0},
		{"just upgraded", 2, needed - 1, needed, nil, time.Second},
		{"mixed", 2, needed - 1, needed - 1, notUpgraded, AgreementTimeout},
		{"single node before its heartbeat", 1, needed - 1, needed, nil, time.Second},
		{"single node without a heartbeat", 1, needed - 1, needed - 1, domain.ErrUnavailable, timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := openInMemory()
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			apply := func(cmd meta.Command) {
				if _, err := l.Propose(ctx, cmd); err != nil {
					t.Fatal(err)
				}
				l.Advance(0)
			}
			for id := range tc.nodes {
				apply(&meta.RegisterBroker{ID: id + 1, Incarnation: meta.ID{1}})
			}
			apply(meta.AgreeOn(tc.now))
			done := make(chan struct{})
			go func() {
				defer close(done)
				began := time.Now()
				err := l.RequireFormat(ctx, format.Schedules, notUpgraded)
				if !errors.Is(err, tc.want) || time.Since(began) != tc.waits {
					t.Errorf("%s: %v after %v, want %v after %v", tc.name, err, time.Since(began), tc.want, tc.waits)
				}
				if errors.Is(err, notUpgraded) && !strings.HasPrefix(err.Error(), "not upgraded: "+UpgradeRemedy) {
					t.Errorf("%s: %q lacks the remedy", tc.name, err)
				}
			}()
			time.Sleep(time.Second)
			synctest.Wait()
			apply(meta.AgreeOn(tc.later))
			<-done
		})
	}
}

func TestUpdateRetriesOnlyConflicts(t *testing.T) {
	for _, tc := range []struct {
		name     string
		sync     error
		attempts []error
		want     error
	}{
		{"success", nil, []error{nil}, nil},
		{"conflicts", nil, []error{meta.ErrConflict, fmt.Errorf("store: %w", meta.ErrOvertaken), nil}, nil},
		{"unknown outcome", nil, []error{meta.ErrConflict, domain.ErrOutcomeUnknown}, domain.ErrOutcomeUnknown},
		{"no controller", raft.ErrNoController, nil, domain.ErrUnavailable},
	} {
		l, m := openInMemory()
		m.err = tc.sync
		n := 0
		err := l.Update(t.Context(), func() error {
			n++
			if n > len(tc.attempts) || m.syncs != n {
				t.Fatalf("%s: attempt %d after catching up %d times", tc.name, n, m.syncs)
			}
			return tc.attempts[n-1]
		})
		if !errors.Is(err, tc.want) || n != len(tc.attempts) {
			t.Errorf("%s: %v after %d attempts", tc.name, err, n)
		}
	}
}

func TestEndlessConflictsStop(t *testing.T) {
	for _, tc := range []struct {
		timeout, stops time.Duration
		want           error
	}{
		{time.Hour, ConflictTimeout, meta.ErrConflict},
		{time.Second, time.Second, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := openInMemory()
			ctx, cancel := context.WithTimeout(t.Context(), tc.timeout)
			defer cancel()
			began := time.Now()
			err := l.Update(ctx, func() error { return meta.ErrConflict })
			if took := time.Since(began); !errors.Is(err, tc.want) || took > tc.stops || took < tc.stops-maxConflictPause {
				t.Errorf("%v after %v, want %v after %v", err, took, tc.want, tc.stops)
			}
		})
	}
}

// changesOf returns changes with ascending keys, whose keys and values together have these sizes.
func changesOf(sizes ...int) (changes []meta.EntryChange) {
	for i, size := range sizes {
		changes = append(changes, meta.EntryChange{Key: fmt.Sprintf("%05d", i), Value: make([]byte, size-5)})
	}
	return changes
}

func TestSetEntriesSplitsCommands(t *testing.T) {
	for _, tc := range []struct {
		name  string
		sizes []int
		want  []int // the entries of each command
	}{
		{"nothing", nil, nil},
		{"at the size limit", []int{commandBytes - 2*EntryOverhead - 10, 10}, []int{2}},
		{"above the size limit", []int{commandBytes - 2*EntryOverhead - 10, 11, 10}, []int{1, 2}},
		{"one large entry", []int{10, commandBytes + 1, 10}, []int{1, 1, 1}},
		{"many small entries", slices.Repeat([]int{32}, 2000), []int{1280, 720}},
	} {
		l, m := openInMemory()
		err := l.SetEntries(t.Context(), spaces.Schemas, changesOf(tc.sizes...))
		got := make([]int, m.commands)
		for _, e := range l.Entries(spaces.Schemas) {
			got[e.Version-1]++
		}
		if err != nil || !slices.Equal(got, tc.want) {
			t.Errorf("%s: commands with %v entries, want %v; error %v", tc.name, got, tc.want, err)
		}
	}
}

func TestSetEntriesStopsAtAFailure(t *testing.T) {
	l, _ := openInMemory()
	err := l.SetEntries(t.Context(), spaces.Schemas, changesOf(10, meta.MaxCommand, 10))
	if stored := len(l.Entries(spaces.Schemas)); !errors.Is(err, meta.ErrInvalidCommand) || stored != 1 {
		t.Errorf("%d entries are stored; error %v", stored, err)
	}
}

func TestAGuardCanBeAppendedToASplitCommand(t *testing.T) {
	first, rest := SplitCommand(changesOf(commandBytes, 10))
	first = append(first, meta.EntryChange{Key: "guard"})
	if rest[0].Key == first[1].Key {
		t.Error("the guard has replaced the next change")
	}
}

func TestWatch(t *testing.T) {
	l := New(&domain.Options{})
	var got []string
	for _, space := range []string{spaces.Queues, spaces.Schedules, spaces.Spread} {
		l.Watch(space, func(key string) { got = append(got, space+"/"+key) })
	}
	l.Watch(spaces.Spread, nil)
	for _, tc := range []struct {
		event meta.Event
		want  []string
	}{
		{meta.EntryChanged{Space: spaces.Queues, Key: "a"}, []string{"queues/a"}},
		{meta.EntryChanged{Space: spaces.Queues, Key: "a", Deleted: true}, []string{"queues/a"}},
		{meta.EntriesChanged{Space: spaces.Schedules}, []string{"schedules/"}},
		{meta.ImageReplaced{}, []string{"queues/", "schedules/"}},
		{meta.EntryChanged{Space: spaces.Spread, Key: "ended"}, nil},
		{meta.EntryChanged{Space: spaces.Mirrors, Key: "unwatched"}, nil},
		{meta.BrokerChanged{}, nil},
	} {
		got = nil
		l.Applied(1, []meta.Event{tc.event})
		slices.Sort(got)
		if !slices.Equal(got, tc.want) {
			t.Errorf("%#v: calls %q, want %q", tc.event, got, tc.want)
		}
	}
}
