package controller

import (
	"context"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
)

// noteDown has the metadata say since when brokers are down, for people who look
// later. Nothing depends on it: what fails is tried again.
func (c *Controller) noteDown(ctx context.Context) {
	var notes []*meta.SetEntry
	now := c.epoch.Add(time.Since(c.epoch))
	c.o.Metadata.View(func(img *meta.Image) {
		brokers := img.Brokers()
		for i := range brokers {
			b := &brokers[i]
			switch since, noted := img.DownSince(b); {
			case b.Fenced && since.IsZero() && !b.Registering():
				notes = append(notes, meta.NoteDown(b, now))
			case !b.Fenced && noted:
				notes = append(notes, meta.ForgetDown(b.ID))
			}
		}
	})
	for _, cmd := range notes {
		if _, err := c.propose(ctx, cmd); err != nil {
			return
		}
	}
}
