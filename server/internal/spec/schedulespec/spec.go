// Package schedulespec has the arguments, results and errors of requests about schedules. Package
// server exports them for the HTTP API, and package schedule serves the requests.
package schedulespec

import (
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
)

// The errors of requests about schedules, besides SettingError and QuotaError.
var (
	ErrUnknown     = errors.New("the schedule does not exist")
	ErrTooMany     = errors.New("the cluster has reached its limit of schedules")
	ErrNotUpgraded = errors.New("schedules are not available yet")
	ErrOwnerDenied = errors.New("the schedule may not write")
)

// SettingError reports an invalid setting.
type SettingError struct{ Field, Reason string }

func (e *SettingError) Error() string { return e.Field + ": " + e.Reason }

// QuotaError reports that the owner has used up the quota for writes.
type QuotaError struct {
	Owner string
	Wait  time.Duration
}

func (e *QuotaError) Error() string {
	return fmt.Sprintf("the owner %s has exceeded the quota %s", e.Owner, auth.ProducerByteRate)
}

// Schedule is a stored definition. It is immutable. Its times are Unix milliseconds.
type Schedule struct {
	Name    string
	Version uint64 // of the metadata entry
	timetable.Definition
}

// Status is what a schedule has done and will do.
type Status struct {
	Zone    *time.Location
	Next    []int64
	Last    []timetable.Run    // newest first
	Failure *timetable.Failure // nil unless it is failing
}

// Change is a request to create or alter a schedule. Its functions are called again after a concurrent change.
type Change struct {
	// Settings returns the new settings. current is nil for a new schedule.
	Settings func(current *Schedule) (timetable.Settings, error)
	// Prepare checks the topic and creates it. It is called last, so that an invalid request leaves no topic behind.
	Prepare func(next *Schedule) error
}
