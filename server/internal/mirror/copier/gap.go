package copier

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/mirror/convert"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/storage/record"
)

// A fence token outlasts the record that has set it. So a standby that skips deleted records asks for the token, and
// writes that record again at its offset.

// readTokens returns the fence tokens of a standby's partitions that need a hole. Each has a token or an error.
func (x *preparation) readTokens(broker int32) map[*part]*feed.Token {
	tokens := map[*part]*feed.Token{}
	parts := slices.DeleteFunc(slices.Collect(maps.Keys(x.holeTo)), func(p *part) bool { return !p.Standby })
	for chunk := range slices.Chunk(parts, feed.MaxTokens) {
		var req feed.Request
		for _, p := range chunk {
			req.Cluster, req.Tokens = p.Source.ClusterID, append(req.Tokens, feed.LogID{Topic: p.Source.TopicID, Partition: p.Number})
		}
		res, err := feed.Call(x.ctx, x.o.Client.At(broker), req)
		if err == nil && len(res.Tokens) != len(chunk) {
			err = errors.New("the response omits it")
		}
		for i, p := range chunk {
			if err != nil {
				tokens[p] = &feed.Token{Error: err.Error()}
			} else {
				tokens[p] = &res.Tokens[i]
			}
		}
	}
	return tokens
}

// fillGap returns the batches for the deleted offsets from … to-1. token may be nil.
func fillGap(from, to int64, token *feed.Token) ([][]byte, error) {
	if token != nil && token.Error != "" {
		return nil, fmt.Errorf("read the fence token at the source: %s", token.Error)
	} else if token == nil || token.Offset < from || token.Offset >= to {
		return convert.Holes(from, to)
	}
	fence := record.FenceControl(string(token.Value), time.Now().UnixMilli())
	record.Place(fence, token.Offset, -1)
	before, errBefore := convert.Holes(from, token.Offset)
	after, errAfter := convert.Holes(token.Offset+1, to)
	return slices.Concat(before, [][]byte{fence}, after), errors.Join(errBefore, errAfter)
}
