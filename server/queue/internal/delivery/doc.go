// Package delivery is the pure state machine of one queue in one partition.
//
// The state is sparse. Every record from State.Next on is unexamined. Below that offset, the state
// lists only the unfinished and the dead records, and all others are done.
//
//	Examine, SkipTo          the caller reports what the log contains
//	Candidate, Lock          a worker receives records
//	Acknowledge              a worker reports the outcome
//	Advance, Trim            time passes, and the log start moves
//	TakeLetters, LetterDone  dead letters are written
//	Flush, Stored            changes are written as pages, from which Load restores the state
//
// Times are Unix nanoseconds. A State is not safe for concurrent use.
package delivery
