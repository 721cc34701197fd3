// Package delivery is the state machine of one queue in one partition, and is pure (it does no I/O).
//
// The state is sparse. Every record from State.Next on is unexamined. Below that offset, the state
// lists only the unfinished and the dead records, and all others are finished. Bounded notes
// keep errors, and the endings that differ from an accept at the first delivery. Beyond a Budget, records that
// wait for a time or their key are parked: each takes one bit, and is read from the log again when its turn comes.
//
//	Examine, SkipTo          the caller reports what the log contains
//	Unpark, Recall           parked records return
//	Candidate, Lock          a worker receives records
//	Acknowledge              a worker reports the outcome
//	Advance, Trim            time passes, and the log start moves
//	TakeLetters, LetterDone  dead letters are written
//	Job, DeadJobs, NextOf    an operator looks at records
//	Await, TakeTouched       a client waits for a record
//	Cancel, MakeDue, Resend  or changes one of them
//	Redrive, Purge           or many
//	Erase                    a record's key is erased
//	StoreLocks               the leader is about to change
//	Flush, Stored            changes are written as pages, from which Load restores the state
//
// Times are Unix nanoseconds. A State is not safe for concurrent use.
package delivery
