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
		if err := p.eraseKeys(t.Name, i, slices.Collect(maps.Keys(own))); err != nil {
			return fmt.Errorf("erase dead letters in %s/%d: %w", t.Name, i, err)
		}
	}
	return denied
}

func (p *ledPartition) eraseKeys(topic string, number int32, all []record.KeyDigest) error {
	for keys := range slices.Chunk(all, record.MaxErasureKeys) {
		ctx, cancel := context.WithTimeout(p.ctx, letterTimeout)
		_, err := p.l.o.Erasure.Erase(ctx, topic, number, keys, false)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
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
	err := scanLog(p.ctx, p.l.o.Cluster, req, -1, func(r *record.Record) bool {
		if !markers.covers(r.Key, from-1) {
			return true
		}
		if offset, ok := p.originOf(r); ok && markers.covers(r.Key, offset) {
			own[record.DigestOf(r.Key)] = true
		} else {
			others[record.DigestOf(r.Key)] = true
		}
		return true
	}, func(erased record.KeyDigest) {
		delete(own, erased)
		delete(others, erased)
	})
	return own, others, err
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
