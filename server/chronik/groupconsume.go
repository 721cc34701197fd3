package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/server/client"
)

const (
	// groupWait is the long poll of a member; idleWait that of one which stops
	// where there is nothing more.
	groupWait = 20 * time.Second
	idleWait  = 2 * time.Second
	// groupPage is the most records of a poll.
	groupPage = 1000
	// maxPrinted limits member.printed while every ack is fenced. Further records may be printed twice.
	maxPrinted = 100 * groupPage
)

// checkGroup judges what goes with --group.
func (c ConsumeCmd) checkGroup(from start) error {
	switch {
	case c.Group == "":
		return nil
	case c.Partition >= 0:
		return usagef("--partition and --group cannot be used together: the group assigns the partitions")
	case from.offset != nil || from.tail > 0:
		return usagef("--from %q: with --group, use earliest, latest or a time, which applies to partitions without "+
			"a committed offset; to move committed offsets, use \"chronik group reset\"", c.From)
	case c.searches():
		return usagef("--group cannot be used with --key or --where: the group would commit records that were never printed")
	case c.Until != "":
		return usagef("--until and --group cannot be used together: a group reads every record")
	}
	return nil
}

// ofGroup is the start as a poll has it.
func (s start) ofGroup() string {
	switch {
	case s.latest:
		return "latest"
	case !s.time.IsZero():
		return s.time.Format(time.RFC3339Nano)
	}
	return "earliest"
}

// member is this process in a consumer group.
type member struct {
	*client.Member
	r *reader
	// printed has the records that were written but may not be acknowledged, and so may be delivered again.
	printed map[printedRecord]bool
}

// printedRecord identifies a record. Its position is not enough, because a re-created topic uses the same offsets.
type printedRecord struct {
	client.TopicPartition
	offset, timestamp int64
	checksum          uint32 // of the value
}

// group reads as a member of a group. Records are acknowledged once they are
// written; what was not is served again, to this member or to another. In the
// end it leaves, so that others go on at once.
func (r *reader) group(ctx context.Context) error {
	settings := client.Poll{Topics: r.cmd.Topics, From: r.start.ofGroup()}
	if r.cmd.Decode {
		settings.Value = client.ValueDecoded
	}
	m := &member{Member: client.JoinGroup(r.patience, r.cmd.Group, settings), r: r, printed: map[printedRecord]bool{}}
	err := m.read(ctx)
	left := m.Leave(ctx)
	if err != nil && left != nil {
		fmt.Fprintf(r.streams.Err, "chronik: %v\n", left)
		return err
	}
	return errors.Join(err, left)
}

// read polls until the limit, an interrupt or, without --follow, the end.
func (m *member) read(ctx context.Context) error {
	wait, commits := idleWait, false
	if m.r.cmd.Follow {
		wait = groupWait
	}
	for !m.r.sink.done() {
		limit := int64(groupPage)
		if n := m.r.sink.left(); n >= 0 {
			limit = min(n, groupPage)
		}
		page, err := m.Poll(ctx, limit, wait)
		if isCode(err, "fenced_generation") {
			if !m.r.cmd.Quiet {
				fmt.Fprintln(m.r.streams.Err, "chronik: the group has rebalanced: the last records may be delivered again")
			}
			commits = false
			continue
		}
		if err != nil {
			return err
		}
		for _, missed := range page.Notices {
			printWarnings(m.r.streams, missed.Error())
		}
		if commits {
			clear(m.printed)
		}
		if err := m.r.sink.page(m.unseen(page.Records)); err != nil {
			return err
		}
		m.Processed(len(page.Records))
		commits = page.Ack != ""
		if page.Ack == "" && page.Generation > 0 && page.RetryAfterMs == 0 && !m.r.cmd.Follow {
			if done, err := m.caughtUp(ctx, page.Assignment); done || err != nil {
				return err
			}
		}
	}
	return nil
}

// caughtUp reports whether the partitions have no record after the group's offsets. An empty
// poll does not prove that: it is also the response when a partition has no leader, or when a
// read fails after the ack was committed. Each request is retried on its own, because a quota
// may not allow all of them in a row.
func (m *member) caughtUp(ctx context.Context, assigned []client.TopicPartition) (bool, error) {
	var offsets []client.GroupOffset
	err := m.r.patience.Do(ctx, func(context.Context) (err error) {
		offsets, err = m.r.api.GroupOffsets(ctx, m.r.cmd.Group)
		return err
	})
	if err != nil {
		return false, err
	}
	committed := make(map[client.TopicPartition]int64, len(offsets))
	for _, o := range offsets {
		committed[o.TopicPartition] = o.Offset
	}
	for _, p := range assigned {
		query := url.Values{"limit": {"1"}, "clamp": {"true"}}
		if offset, ok := committed[p]; ok {
			query.Set("offset", strconv.FormatInt(offset, 10))
		} else {
			query.Set("from", m.r.start.ofGroup())
		}
		var atTail bool
		err := m.r.patience.Do(ctx, func(context.Context) error {
			atTail = true
			return m.r.api.Lines(ctx, []string{p.Topic}, p.Partition, query, func(l *client.Line) error {
				atTail = atTail && l.End != nil && l.End.Reason == "tail"
				return nil
			})
		})
		if isCode(err, "unknown_topic") {
			continue // deleted since the poll
		}
		if err != nil || !atTail {
			return false, err
		}
	}
	return true, nil
}

// unseen leaves out what was written already, and remembers the rest.
func (m *member) unseen(records []client.GroupRecord) []client.GroupRecord {
	return slices.DeleteFunc(records, func(r client.GroupRecord) bool {
		value := []byte(r.JSON)
		if r.Value != nil {
			value = []byte(*r.Value)
		}
		id := printedRecord{client.TopicPartition{Topic: r.Topic, Partition: r.Partition}, r.Offset, r.Timestamp, crc32.ChecksumIEEE(value)}
		seen := m.printed[id]
		if len(m.printed) < maxPrinted {
			m.printed[id] = true
		}
		return seen
	})
}

// left is how many records the limit still allows, -1 if there is none.
func (s *sink) left() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.limit <= 0 {
		return -1
	}
	return max(s.limit-s.records, 0)
}

// page writes the records of a poll and flushes them.
func (s *sink) page(records []client.GroupRecord) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range records {
		if s.limit > 0 && s.records >= s.limit {
			break // another partition's reader was faster
		}
		rec, err := records[i].Record()
		if err != nil {
			return err
		}
		s.reportUndecoded(&records[i])
		switch {
		case s.format.json && s.format.decoded:
			err = writeDecoded(s.out, &records[i], s.format.topics)
		case s.format.columns != nil && s.format.decoded:
			err = s.writeDecodedRow(&records[i])
		default:
			s.line = s.format.append(s.line[:0], records[i].Topic, records[i].Partition, &rec)
			_, err = s.out.Write(s.line)
		}
		if err != nil {
			return err
		}
		s.records++
		s.bytes += int64(len(rec.Value))
	}
	s.progress.show(s.records, s.bytes)
	return s.out.Flush()
}
