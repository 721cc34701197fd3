package domain

import (
	"fmt"
	"log/slog"
)

// ClientStateError rejects a new producer name, group or transactional id, because its table is full.
// Evicting an entry instead would silently repeat or skip records. It matches ErrThrottled.
type ClientStateError struct {
	Table string
	Limit int64
}

func (e *ClientStateError) Error() string {
	return fmt.Sprintf("%s use all of their %d KiB of memory, so new ones are rejected; "+
		"use an existing one, wait until unused ones expire after seven days, or raise --client-state-bytes", e.Table, e.Limit>>10)
}

func (*ClientStateError) Unwrap() error { return ErrThrottled }

// CheckClientState returns a ClientStateError if a table has no room for a new entry. A limit of 0 means none.
// It also logs the error, because most Kafka responses cannot carry its text.
func CheckClientState(log *slog.Logger, table string, used, limit int64) error {
	if limit == 0 || used < limit {
		return nil
	}
	err := &ClientStateError{Table: table, Limit: limit}
	log.Warn("client state is full", "error", err)
	return err
}
