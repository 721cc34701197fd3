package uploader

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/sim"
)

const retainedPoints = 3

func TestMain(m *testing.M) {
	cryptorand.Reader = sim.Chance{}
	os.Exit(m.Run())
}

// simulate returns the first violation.
func simulate(t *testing.T, m Mutation, from, seeds uint64) error {
	restores := 0
	for seed := from; seed < from+seeds; seed++ {
		b := &bucket{
			rng: rand.New(rand.NewPCG(seed, 0)), objects: map[string][]byte{}, chains: map[*replica.Replica]*listedChain{},
			points: map[int32][]logobject.Ref{}, deletions: 1, mutation: m,
		}
		if _, err := sim.Run(sim.Options{Seed: seed, Transactors: int(seed % 2 * 3), Observer: b}); err != nil {
			return err
		}
		restores += b.restores
	}
	if restores == 0 {
		t.Error("nothing was restored")
	}
	return nil
}

// It runs a fifth of SIM_SEEDS. To replay a seed, set only SIM_FROM.
//
//test:norace
func TestSimulatedUploads(t *testing.T) {
	from, _ := strconv.ParseUint(os.Getenv("SIM_FROM"), 10, 64)
	seeds, _ := strconv.ParseUint(os.Getenv("SIM_SEEDS"), 10, 64)
	if err := simulate(t, Mutation{}, from, max(seeds/5, 2)); err != nil {
		t.Fatal(err)
	}
}

func TestSimulatedMutations(t *testing.T) {
	if os.Getenv("SIM_SEEDS") == "" {
		t.Skip("runs many seeds: make sim")
	}
	for m, from := range map[Mutation]uint64{{ResumesAnyChain: true}: 1171, {IgnoresPurges: true}: 116} {
		err := simulate(t, m, from, 1000)
		if t.Logf("%+v: %v", m, err); err == nil {
			t.Error("it was not noticed")
		}
	}
}

// bucket is an object store with outages. Every leader uploads to it, also a deposed one.
type bucket struct {
	rng            *rand.Rand
	mutation       Mutation
	now, downUntil time.Duration
	objects        map[string][]byte
	late           []func() // writes that were reported as failed
	chains         map[*replica.Replica]*listedChain
	points         map[int32][]logobject.Ref

	deletions, restores int
}

type listedChain struct {
	Chain
	listed int // bucket.deletions when it was resumed
}

func (b *bucket) Put(_ context.Context, key string, parts ...[]byte) error {
	write := func() { b.objects[key] = bytes.Join(parts, nil) }
	switch {
	case b.now < b.downUntil:
	case b.rng.IntN(8) == 0:
		b.late = append(b.late, write)
	default:
		write()
		return nil
	}
	return objstore.ErrUnavailable
}

func (b *bucket) ReadRange(_ context.Context, key string, offset, length int64) ([]byte, error) {
	if data, ok := b.objects[key]; ok {
		return data[offset : offset+length], nil
	}
	return nil, fs.ErrNotExist
}

func (b *bucket) ListLog(_ context.Context, dir string) (keys []logobject.Key, sizes map[logobject.Key]int64, _ error) {
	sizes = map[logobject.Key]int64{}
	for _, name := range slices.Sorted(maps.Keys(b.objects)) {
		if k, ok := logobject.ParseKey(strings.TrimPrefix(name, dir)); ok {
			keys, sizes[k] = append(keys, k), int64(len(b.objects[name]))
		}
	}
	return logobject.DropTruncated(keys, sizes), sizes, nil
}

// advance begins outages, and completes late writes.
func (b *bucket) advance(now time.Duration) {
	if b.now = now; b.rng.IntN(30) == 0 {
		b.downUntil = b.now + time.Duration(b.rng.IntN(3000))*time.Millisecond
	}
	if len(b.late) > 0 && b.rng.IntN(4) == 0 {
		b.late[0]()
		b.late = b.late[1:]
	}
}

func (b *bucket) list(dir string) *logobject.Listing {
	keys, _, _ := b.ListLog(context.Background(), dir)
	return logobject.NewListing(keys)
}

func (b *bucket) Observe(l sim.Leader) error {
	b.advance(l.Now)
	if err := b.upload(l); !errors.Is(err, objstore.ErrUnavailable) {
		return err
	}
	return nil
}

// upload writes one object, or all that a restore point needs.
func (b *bucket) upload(l sim.Leader) (err error) {
	ctx, c, o := context.Background(), b.chains[l.Replica], l.Replica.Offsets()
	if c == nil || c.Epoch != o.LeaderEpoch {
		c = &listedChain{Chain: Chain{ID: l.ID, Epoch: o.LeaderEpoch, Replica: l.Replica, Log: l.Log, Mutation: b.mutation}}
		b.chains[l.Replica] = c
	}
	point := b.rng.IntN(4) == 0
	if c.listed == 0 || point && c.listed != b.deletions {
		if err := c.Resume(ctx, b); err != nil {
			return err
		}
		c.listed = b.deletions
	}
	if l.Compacted {
		c.RestartIfOversized()
	}
	for done := false; !done; {
		if done, err = c.Upload(ctx, b, []int64{o.LastStable, o.HighWatermark}[b.restores%2], 512<<b.rng.IntN(8)); err != nil || !point {
			return err
		}
	}
	ref := c.Ref()
	if ref.Start > o.LogStart {
		return errors.New("it lacks the start of the log")
	}
	ref.Start = o.LogStart
	return b.addPoint(l, c.dir(), ref)
}

// addPoint deletes what only expired points need, and restores the new one.
func (b *bucket) addPoint(l sim.Leader, dir string, ref logobject.Ref) error {
	points := append(b.points[l.ID.Partition], ref)
	points = points[max(len(points)-retainedPoints, 0):]
	b.points[l.ID.Partition] = points
	for _, k := range b.list(dir).Unused(points) {
		delete(b.objects, dir+k.String())
		b.deletions++
	}
	listing := b.list(dir)
	keys, err := listing.Resolve(ref)
	for _, retained := range points {
		err = errors.Join(err, listing.Check(retained))
	}
	var restored []byte
	for _, k := range keys {
		err = errors.Join(err, logobject.Scan(bytes.NewReader(b.objects[dir+k.String()]), k, func(batch []byte, h *record.Header) error {
			if h.NextOffset() > ref.Start {
				restored = append(restored, batch...)
			}
			return nil
		}))
	}
	if b.restores++; err != nil {
		return err
	}
	return l.CheckCopy(ref.Start, max(ref.Head.Next, ref.Start), restored)
}
