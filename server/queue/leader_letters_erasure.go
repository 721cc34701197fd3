package queue

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// errLetterWaits holds back a letter that a marker for the key's earlier letters would erase too.
var errLetterWaits = errors.New("the earlier dead letters of its key are being erased")

// eraseLetters erases the keys that have letters of erased records. It searches the topic, because the
// state forgets the letters of redriven and purged jobs. Only the markers from an offset on are new.
func (p *ledPartition) eraseLetters(settings *Settings, markers markerSets, from int64) error {
	p.erasure.writingLetters.Lock() // The letters that follow are of records that were read with the markers.
	t, err := p.l.o.Cluster.Topic(settings.DeadLetterTopic)
	p.erasure.writingLetters.Unlock()
	if err != nil { // The queue has written no letter yet.
		return nil
	}
	var denied error
	for i := range t.Partitions {
		own, others, err := p.findLetters(t, i, markers, from)
		if err != nil {
			return fmt.Errorf("read %s/%d: %w", t.Name, i, err)
		}
		maps.DeleteFunc(own, func(key record.KeyDigest, _ bool) bool {
			if !others[key] || p.mayErase(settings) {
				return false
			}
			denied = fmt.Errorf("topic %s has other records with the key of an erased dead letter; "+
				"erase the key there, or grant the queue's dead-letter owner Delete on that topic", t.Name)
			return true
		})
		for keys := range slices.Chunk(slices.Collect(maps.Keys(own)), record.MaxErasureKeys) {
			ctx, cancel := context.WithTimeout(p.ctx, letterTimeout)
			_, err := p.l.o.Erasure.Erase(ctx, t.Name, i, keys, false)
			cancel()
			if err != nil {
				return fmt.Errorf("erase dead letters in %s/%d: %w", t.Name, i, err)
			}
		}
	}
	return denied
}

// mayErase keeps a user who may only write to a topic from erasing its keys through dead letters.
func (p *ledPartition) mayErase(settings *Settings) bool {
	s, owner := p.l.o.Security, settings.DeadLetterOwner
	if s == nil || owner == nil {
		return true
	}
	who, err := owner.Identity(s)
	return err == nil && s.AllowedQuietly(who, auth.Delete, auth.Resource{Type: auth.Topic, Name: settings.DeadLetterTopic})
}

// findLetters returns the erased keys that have letters of their erased records in a partition, and those that have
// other records there. It leaves out the records that the partition's own markers erase.
func (p *ledPartition) findLetters(t server.Topic, number int32, markers markerSets, from int64) (own, others map[record.KeyDigest]bool, _ error) {
	own, others = map[record.KeyDigest]bool{}, map[record.KeyDigest]bool{}
	req := server.ReadRequest{Topic: t.Name, Partition: number, MaxBytes: letterGroupBytes, Isolation: partition.ReadUncommitted}
	var reader record.Reader
	for end := int64(-1); end < 0 || req.Offset < end; {
		ctx, cancel := context.WithTimeout(p.ctx, stateTimeout)
		res, err := p.l.o.Cluster.Read(ctx, req)
		cancel()
		if trimmed, ok := errors.AsType[*server.OffsetTrimmedError](err); ok {
			req.Offset = trimmed.LogStart
			continue
		} else if err != nil {
			return nil, nil, err
		}
		if end < 0 {
			end = res.Offsets.HighWatermark
		}
		if len(res.Batches) == 0 && req.Offset < end {
			return nil, nil, errNotReadable
		}
		for rest := res.Batches; len(rest) > 0; {
			h, err := reader.Reset(rest, 0)
			if err != nil {
				return nil, nil, err
			}
			marker, _, _ := record.ParseErasure(rest[:h.Size()])
			for _, key := range marker.Keys {
				delete(own, key)
				delete(others, key)
			}
			for r := (record.Record{}); !h.Control() && reader.Next(&r); {
				if !markers.covers(r.Key, from-1) {
					continue
				}
				if offset, ok := p.originOf(&r); ok && markers.covers(r.Key, offset) {
					own[record.DigestOf(r.Key)] = true
				} else {
					others[record.DigestOf(r.Key)] = true
				}
			}
			req.Offset, rest = h.NextOffset(), rest[h.Size():]
		}
	}
	return own, others, nil
}

// originOf returns the offset of a letter's record, if that is in this partition. Any queue may have written the letter.
func (p *ledPartition) originOf(letter *record.Record) (offset int64, ok bool) {
	values := map[string]string{}
	for _, h := range letter.Headers {
		values[h.Key] = deadHeaders.Text(letter.Headers, h.Value)
	}
	offset, err := strconv.ParseInt(values[DeadOffsetHeader], 10, 64)
	return offset, err == nil && values[DeadTopicHeader] == p.topic && values[DeadPartitionHeader] == strconv.Itoa(int(p.id.Index))
}
