package server

import (
	"context"
	"errors"
)

// ErrNeedsValidation is returned by Append for a topic that validates records against schemas.
// The protocol adapters do that, with package schema. They know the topic's limits before all
// other writes, and this error saves them the lookup before Append.
var ErrNeedsValidation = errors.New("the topic requires schema validation")

type skipValidationKey struct{}

// SkipValidation returns a context for the Append of a record that is already validated, or exempt.
func SkipValidation(ctx context.Context) context.Context {
	return context.WithValue(ctx, skipValidationKey{}, true)
}

func (e *topicEntry) needsValidation(ctx context.Context) bool {
	return e.limits.Validation.Enabled() && ctx.Value(skipValidationKey{}) == nil
}
