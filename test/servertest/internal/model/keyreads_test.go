package model

import (
	"context"
	"fmt"
	"net/url"
	"path"
	"slices"
	"time"

	"github.com/chroniklog/chronik/storage/vfs"
)

// paced lengthens a pause up to five times in a run with many operations, which already keep two cores busy.
func (r *run) paced(millis int) int { return millis * (1 + len(split(r.plan.operations))/7) }

// comparedKeys is how many keys of a topic each final check reads.
func (r *run) comparedKeys() int { return max(8/r.paced(1), 1) }

// keyRead is what a client got for a key, from its first record on.
type keyRead struct {
	key, by string
	records []feedRecord
}

func (r feedRecord) unpadded() feedRecord {
	r.Value = storedRecord{Value: r.Value}.unpadded().Value
	return r
}

func inPartition(records []feedRecord, p int32) []feedRecord {
	return slices.DeleteFunc(slices.Clone(records), func(r feedRecord) bool { return r.Partition != p })
}

func (w *worker) anyNodeOf(c *client) int32 { return 1 + w.rng.Int32N(int32(len(c.httpAddrs))) }

// readKey reads a topic or a partition through the index, at any node, in any order and page size. It returns the oldest record first.
func (w *worker) readKey(c *client, resource, key, query string) (keyRead, error) {
	const newest = "&order=newest"
	node, order := w.anyNodeOf(c), pick(w.rng, "", "&order=time", newest)
	target := fmt.Sprintf("%s/records?from=earliest&key=%s&limit=%d%s%s", resource, key, pick(w.rng, 1, 4, 200), order, query)
	records, err := readPagesAs(c, node, target, feedRecord.unpadded)
	if order == newest {
		slices.Reverse(records)
	}
	return keyRead{key, fmt.Sprintf("%s at node %d", target, node), records}, err
}

// scanKey uses a filter, which never uses the index.
func (w *worker) scanKey(c *client, resource, key, query string) ([]feedRecord, error) {
	where := url.QueryEscape(fmt.Sprintf("key == %q", key))
	return readPagesAs(c, w.anyNodeOf(c), resource+"/records?from=earliest&where="+where+query, feedRecord.unpadded)
}

func (w *worker) compareKeyRead(c *client, topic, key string) error {
	p := partitionID{topic, tableRecord(key, "").partition}
	if topic == orders { // The key may be in any partition.
		records, err := w.scanKey(c, "/v1/topics/"+topic, key, "")
		if err != nil {
			return err
		}
		if len(records) > 0 {
			p.partition = pick(w.rng, records...).Partition
		}
	}
	return w.compareKeyReadIn(c, p, key)
}

// compareKeyReadIn reads a key between two scans. Below the stable offset, a leader's records can only disappear,
// so the read must have all records of the second scan, and only records of the first.
func (w *worker) compareKeyReadIn(c *client, p partitionID, key string) error {
	var before, after offsetRange
	offsets, query := p.path()+"/offsets?linearizable=true", "&linearizable=true"+pick(w.rng, "", "", "&isolation=read_uncommitted")
	if err := c.get(w.anyNodeOf(c), offsets, &before); err != nil {
		return err
	}
	first, err := w.scanKey(c, p.path(), key, query)
	if err != nil {
		return err
	}
	read, err := w.readKey(c, pick(w.rng, p.path(), "/v1/topics/"+p.topic), key, query)
	if err != nil {
		return err
	}
	second, err := w.scanKey(c, p.path(), key, query)
	if err != nil {
		return err
	}
	if p.topic != orders { // Each replica compacts on its own.
		if err := c.get(w.anyNodeOf(c), offsets, &after); err != nil || after.Epoch != before.Epoch {
			return fmt.Errorf("%v has changed from %+v to %+v: %v", p, before, after, err)
		}
	}
	stable := func(records []feedRecord) []feedRecord {
		return slices.DeleteFunc(inPartition(records, p.partition), func(r feedRecord) bool { return r.Offset >= before.Stable })
	}
	if got := stable(read.records); !isSubsequence(stable(second), got) || !isSubsequence(got, first) {
		w.violate("wrong key read: below %v@%d, %s has %v, between the scans %v and %v", p, before.Stable, read.by, got, first, second)
	}
	w.comparedReads.Add(1)
	return nil
}

func isSubsequence(part, whole []feedRecord) bool {
	for _, r := range whole {
		if len(part) > 0 && part[0] == r {
			part = part[1:]
		}
	}
	return len(part) == 0
}

// compactedKeyReads reads the keys of all operations while they are written and compacted.
func compactedKeyReads(w *worker) {
	for w.next(w.paced(200)) {
		topic := pick(w.rng, table, table, leases)
		if keys := keysOf(topic, w.history.snapshot()); len(keys) > 0 {
			_ = w.compareKeyRead(w.cluster.client, topic, pick(w.rng, keys...)) // Faults make reads fail.
		}
		w.damageKeyIndex()
	}
}

// verifyKeyReads compares some keys of each topic.
func (r *run) verifyKeyReads(where string, c *client, topics ...string) {
	w, writes := r.newWorker("key reads of "+where, 0), r.history.snapshot()
	for _, topic := range topics {
		keys := keysOf(topic, writes)
		for range min(len(keys), r.comparedKeys()) {
			key := pick(w.rng, keys...)
			r.await(key+" is read at "+where, func() error { return w.compareKeyRead(c, topic, key) })
		}
	}
}

// followOrders keeps a key stream open at each node.
func followOrders(w *worker) {
	for i := range 3 {
		reader := w.newWorker("key-stream", i)
		w.workers.Go(func() {
			for reader.next(w.paced(200)) {
				reader.followOrder(int32(i+1), reader.nextOrder(reader.chance(0.4)).key)
			}
		})
	}
}

// followOrder leaves a stream open for a while. It must then deliver what a scan finds, or end.
func (w *worker) followOrder(node int32, key string) {
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	target := "/v1/topics/" + orders + "/records?from=earliest&follow&key=" + key + "&format=" + pick(w.rng, "ndjson", "messages")
	records := w.openStream(ctx, node, target)
	if records == nil {
		return
	}
	read := keyRead{key: key, by: fmt.Sprintf("%s at node %d", target, node)}
	defer func() { w.orders.addRead(read) }()
	w.next(w.paced(1200))
	owed, _ := w.scanKey(w.cluster.client, "/v1/topics/"+orders, key, "") // After an error, nothing is owed.
	ticker := time.NewTicker(streamTick)
	defer ticker.Stop()
	for waited := time.Duration(0); len(owed) > 0 || waited == 0; {
		select {
		case record, open := <-records:
			if !open {
				return
			}
			record = record.unpadded()
			read.records = append(read.records, record)
			owed = slices.DeleteFunc(owed, func(r feedRecord) bool { return r == record })
		case <-ticker.C:
			if w.paused.Load() == 0 {
				waited += streamTick
			}
		}
		if waited > streamTimeout {
			w.violate("stalled stream: %s is open and has delivered %v, but not %v", read.by, read.records, owed)
			return
		}
	}
}

// damageKeyIndex sometimes deletes, truncates or changes index files of a node, whether it runs or not.
// Errors are ignored, because the node replaces files at the same time.
func (w *worker) damageKeyIndex() {
	if !w.chance(w.plan.indexDamage) {
		return
	}
	disk := w.cluster.node(w.anyNode()).Disk()
	files := keyIndexFiles(disk, "/", false)
	for range min(len(files), 3) {
		file := pick(w.rng, files...)
		switch at := w.rng.Int64N(max(file.Size, 1)); w.rng.IntN(8) {
		case 0:
			_ = disk.RemoveAll(pick(w.rng, path.Dir(file.Name), path.Dir(path.Dir(file.Name))))
		case 1, 2:
			_ = disk.Remove(file.Name)
		case 3:
			if f, err := disk.Open(file.Name); err == nil {
				_, _ = f.Truncate(at), f.Close()
			}
		default:
			_ = disk.FlipBit(file.Name, at)
		}
		w.damagedIndexes.Add(1)
	}
}

// keyIndexFiles returns the files in the directories under keys/, with their full names.
func keyIndexFiles(disk *vfs.Mem, dir string, ofPartition bool) (files []vfs.Info) {
	entries, _ := disk.ReadDir(dir)
	for _, entry := range entries {
		entry.Name = path.Join(dir, entry.Name)
		if entry.Dir {
			files = append(files, keyIndexFiles(disk, entry.Name, path.Base(dir) == "keys")...)
		} else if ofPartition {
			files = append(files, entry)
		}
	}
	return files
}
