package client

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
)

// Line is one line of an NDJSON read: a record, unless Heartbeat or End is set.
type Line struct {
	GroupRecord
	Heartbeat *Place   `json:"heartbeat"`
	End       *Place   `json:"end"`
	Error     *Problem `json:"error"`
}

// Place is the position of a read, from which another read can resume.
type Place struct {
	Reason     string   `json:"reason"`      // of the end: tail, end, limit, closed, or one to come back after
	Cursor     string   `json:"cursor"`      // empty for a partition at a node of release 0.5.0
	NextOffset int64    `json:"next_offset"` // of a partition
	Search     Searched `json:"search"`
	// Missed is nil unless records were deleted before the read reached them. Only a read of several topics sets their
	// Topic. The pointer keeps Place comparable.
	Missed *[]Missed `json:"missed,omitempty"`
	// Notices has the elements of Missed with their causes.
	Notices *[]Notice `json:"-"`
	StreamStatus
}

// Searched is what a search has looked at.
type Searched struct {
	Records      int64  `json:"scanned_records"`
	Bytes        int64  `json:"scanned_bytes"`
	Left         int64  `json:"left_records"`
	Failed       int64  `json:"failed"`
	FirstFailure string `json:"first_failure"`
	// TypeMismatch describes the first record whose result has depended on a string not being equal to a number or boolean.
	TypeMismatch string `json:"type_mismatch"`
}

// Lines reads topics and calls each for every line. With one topic and a partition that is not negative, it reads only
// that partition. The query has the read parameters of the HTTP API, such as from, where and follow. Lines returns the
// first error of each, or io.ErrUnexpectedEOF if the response is cut off.
func (c *Client) Lines(
	ctx context.Context, topics []string, partition int32, query url.Values, each func(*Line) error,
) error {
	path := Path("topics", topics[0], "records")
	switch {
	case len(topics) > 1:
		path = Path("records")
		query.Set("topics", strings.Join(topics, ","))
	case partition >= 0:
		path = partitionPath(topics[0], partition, "records")
	}
	query.Set("format", "ndjson")
	req, err := c.request(ctx, http.MethodGet, path, query, nil)
	if err != nil {
		return err
	}
	resp, err := c.do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(make([]byte, 0, 64<<10), maxAnswerBytes)
	for lines.Scan() {
		var l Line
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			return fmt.Errorf("%s: this version cannot parse a line of the response: %w", path, err)
		}
		if l.Error != nil {
			return l.Error
		}
		if place := cmp.Or(l.Heartbeat, l.End); place != nil && place.Missed != nil {
			var causes struct{ Heartbeat, End struct{ Missed []Notice } }
			_ = json.Unmarshal(lines.Bytes(), &causes) // the line was parsed above
			place.Notices = new(append(causes.Heartbeat.Missed, causes.End.Missed...))
		}
		if err := each(&l); err != nil || l.End != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		return err
	}
	return io.ErrUnexpectedEOF
}
