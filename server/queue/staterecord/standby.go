package staterecord

import (
	"bytes"

	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/record"
)

// IsHeader reports whether a record has a state's frontier. Records below that are done unless a page lists
// them, so a copy must store it after the other pages.
func IsHeader(key []byte) bool {
	r := binread.New(key)
	kind, _ := r.Byte(), ReadKey(&r)
	return kind == kindPage && r.Varint() == 0
}

// Rebase adds the records that fit a state from another cluster to the local copy of its log. That ends at an
// offset, and has no later leader epoch than epoch.
func (s *State) Rebase(b *record.Builder, now int64, k Key, end int64, epoch int32) (err error) {
	var pages map[int64][]byte
	if s.Pages[0] != nil { // otherwise its first copy was interrupted
		pages, err = delivery.Rebase(s.Pages, end, epoch)
	}
	if err != nil {
		return err
	}
	for number, data := range pages {
		if !bytes.Equal(data, s.Pages[number]) {
			AddPage(b, now, k, number, data)
		}
	}
	for number := range s.Pages {
		if pages[number] == nil {
			AddPage(b, now, k, number, nil)
		}
	}
	AddHead(b, now, k, &Head{Session: s.Head.Session})
	return nil
}
