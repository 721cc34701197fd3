package model

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/backup"
	"github.com/chroniklog/chronik/test/servertest"
)

// verifyDamageIsFound damages and removes random objects, so it comes last. After the next pass, the newest point
// must be restorable unless the status reports a problem and does not call that point verified.
func (r *run) verifyDamageIsFound() {
	if r.bucket == nil {
		return
	}
	if v := r.verificationPass().Verification; v.Damaged > 0 {
		r.violate("damage in an intact bucket: %v", v.Damage)
	}
	objects, rng := r.bucket.Objects(), r.plan.random("damage")
	var before *server.RestorePoint
	r.await("a restore point has all objects", func() (err error) { before, err = r.requestPoint(1); return err })
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		if data := objects[key]; (strings.Contains(key, "/logs/") || strings.Contains(key, "/packs/") || strings.Contains(key, "/point")) && rng.IntN(len(objects)) < 6 {
			data[rng.IntN(len(data))] ^= 1
			r.bucket.Set(key, [][]byte{data, data, data[:len(data)/2], nil}[rng.IntN(4)])
		}
	}
	status := r.verificationPass()
	newest, v := status.Newest, status.Verification
	r.note("the verification has repaired %d objects, and reports %v", v.Repaired, v.Damage)
	if status.OK && v.Damaged > 0 {
		r.violate("unreported damage: the status is ok despite %v", v.Damage)
	}
	dir, retained := r.copyBucket(newest)
	if retained && (v.PointTime.Equal(newest.Time) || status.OK && newest.Number == before.Number) {
		if _, err := backup.Verify(r.ctx, dir, backup.Options{}); err != nil {
			r.violate("unreported damage: %v", err)
		}
	}
}

func (r *run) verificationPass() (status server.StorageStatus) {
	var requested server.RequestedPass
	r.await("a verification begins", func() error { return r.cluster.send(r.ctx, 1, "POST /v1/storage/verify", "").decode(&requested) })
	r.await("the verification ends", func() error {
		status = server.StorageStatus{}
		err := r.cluster.send(r.ctx, 1, "GET /v1/storage", "").decode(&status)
		if err == nil && status.Verification.CompletedPass < requested.Pass {
			err = fmt.Errorf("%+v", status.Verification)
		}
		return err
	})
	return status
}

// verifyDamagedRestore compares two restores of a point, before and after random log objects are damaged or removed.
func (r *run) verifyDamagedRestore() {
	if r.bucket == nil {
		return
	}
	var dir string
	r.await("a restore point is copied", func() error {
		p, err := r.requestPoint(1)
		if retained := false; err == nil {
			if dir, retained = r.copyBucket(p); !retained {
				err = errors.New("it has expired")
			}
		}
		return err
	})
	m, want, gaps := r.restoreWithGaps(dir, "intact")
	if m == nil || len(gaps) > 0 {
		r.violate("the restore of an intact point reports %v", gaps)
		return
	}
	damaged := r.damageCopy(dir, m)
	_, got, gaps := r.restoreWithGaps(dir, "damaged")
	r.note("a restore of a damaged point reports %d gaps; the bucket has %d packs", len(gaps), len(packsIn(dir)))
	for p, records := range want {
		if extra := without(got[p], records); len(extra) > 0 {
			r.violate("damaged restore: %v has the wrong records %v", p, extra)
		}
		restored := map[int64]bool{}
		for _, record := range got[p] {
			restored[record.Offset] = true
		}
		for _, record := range records {
			var named, partial bool
			for _, g := range gaps {
				if (partitionID{g.Topic, g.Partition}) == p && g.Offsets != nil && g.Offsets.Contains(record.Offset) {
					named, partial = true, partial || g.Partial
				}
			}
			if !partial && (restored[record.Offset] == named || named && !damaged[p][record.Offset]) {
				r.violate("damaged restore: %v@%d is restored: %t, damaged: %t; the gaps are %v", p, record.Offset,
					restored[record.Offset], damaged[p][record.Offset], gaps)
				return
			}
		}
	}
}

// damageCopy returns the offsets in the objects that it has changed.
func (r *run) damageCopy(dir string, m *backup.Manifest) map[partitionID]map[int64]bool {
	damaged, rng := map[partitionID]map[int64]bool{}, r.plan.random("damage a copy")
	for _, topic := range m.Cluster.Topics {
		for p := range topic.Partitions {
			offsets := map[int64]bool{}
			damaged[partitionID{topic.Name, p}] = offsets
			names, _ := filepath.Glob(fmt.Sprintf("%s/*/logs/%s/%06d/*", dir, topic.ID, p))
			for _, name := range names {
				if rng.IntN(5) > 0 {
					continue
				}
				var first, next int64
				_, _ = fmt.Sscanf(filepath.Base(name), "%d-%d", &next, &first)
				for ; first < next; first++ {
					offsets[first] = true
				}
				data, err := os.ReadFile(name)
				if err == nil && rng.IntN(3) == 0 {
					err = os.Remove(name)
				} else if err == nil {
					data[rng.IntN(len(data))] ^= 1
					err = os.WriteFile(name, data[:len(data)/(1+rng.IntN(2))], 0o600)
				}
				if err != nil {
					r.violate("damage an object: %v", err)
				}
			}
		}
	}
	for _, name := range packsIn(dir) {
		err := damagePack(name, rng, func(member packMember) {
			for _, topic := range m.Cluster.Topics {
				var p int32
				_, err := fmt.Sscanf(string(member.Dir[:]), "logs/"+topic.ID+"/%d/", &p)
				for offset := member.First; err == nil && p < topic.Partitions && offset < member.Next; offset++ {
					damaged[partitionID{topic.Name, p}][offset] = true
				}
			}
		})
		if err != nil {
			r.violate("damage a pack: %v", err)
		}
	}
	return damaged
}

func packsIn(dir string) []string {
	names, _ := filepath.Glob(dir + "/*/packs/v1_*")
	return names
}

type packMember struct {
	Dir   [49]byte
	Next  int64
	_     uint32
	First int64
	_     [24]byte
	Size  uint32
}

// damagePack flips bits in some members and in the first index, or truncates or removes the pack.
func damagePack(name string, rng *rand.Rand, damaged func(packMember)) error {
	data, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	fields := strings.Split(name, "_")
	count, _ := strconv.Atoi(fields[len(fields)-3])
	indexBytes, _ := strconv.Atoi(fields[len(fields)-2])
	members := make([]packMember, count)
	index, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		err = binary.Read(index, binary.BigEndian, members)
	}
	if err != nil {
		return err
	}
	size, position := []int{0, rng.IntN(len(data)), len(data)}[min(rng.IntN(8), 2)], indexBytes
	for _, m := range members {
		if position += int(m.Size); position > size || rng.IntN(5) == 0 {
			data[position-1-rng.IntN(int(m.Size))] ^= 1
			damaged(m)
		}
	}
	if size == 0 {
		return os.Remove(name)
	} else if size == len(data) {
		data[rng.IntN(indexBytes)] ^= 1
	}
	return os.WriteFile(name, data[:size], 0o600)
}

// restoreWithGaps returns the committed records of the topics that the restored node does not change by itself.
func (r *run) restoreWithGaps(dir, name string) (m *backup.Manifest, logs map[partitionID][]storedRecord, gaps []backup.Gap) {
	n := servertest.Start(r.t, r.nodeOptions("restored-"+name), r.smallLimits())
	defer n.Kill()
	c := newClient(r, []string{strings.TrimPrefix(n.URL, "http://")}, []string{n.Kafka}, new(net.Dialer).DialContext)
	m, err := backup.Restore(r.ctx, c.api(1), dir, backup.Options{Replication: 1, AllowGaps: true, Damaged: func(all []backup.Gap) { gaps = all }})
	if err != nil {
		r.violate("%s restore: %v", name, err)
		return nil, nil, nil
	}
	logs = map[partitionID][]storedRecord{}
	for _, topic := range m.Cluster.Topics {
		for i := range topic.Partitions {
			if p := (partitionID{topic.Name, i}); slices.Contains([]string{events, feed, jobs}, topic.Name) {
				r.await(p.String()+" is read", func() (err error) { logs[p], err = c.readPages(1, p.path()+"/records?from=earliest"); return err })
			}
		}
	}
	return m, logs, gaps
}
