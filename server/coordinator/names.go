package coordinator

import (
	"errors"
	"fmt"

	"github.com/chroniklog/chronik/server/group"
)

// ErrQueueName means that a new consumer group would have the name of a queue.
var ErrQueueName = errors.New("a queue (share group) has this name")

// QueueNameError returns ErrQueueName with what to do about it.
func QueueNameError(id string) error {
	return fmt.Errorf("%w: %q; choose another name for the consumer group, or delete the queue first", ErrQueueName, id)
}

// checkNewName is called before a group is created, whichever request creates it.
func (c *Coordinator) checkNewName(id string) error {
	if c.o.IsQueue != nil && c.o.IsQueue(id) {
		return QueueNameError(id)
	}
	return nil
}

// commitError is the error of a commit whose group neither exists nor can be created.
func commitError(cause error) error {
	if !errors.Is(cause, group.ErrUnknownGroup) {
		return cause
	}
	return fmt.Errorf("%w: %w", group.ErrIllegalGeneration, cause)
}
