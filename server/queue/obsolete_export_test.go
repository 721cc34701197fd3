package queue

import "context"

// SweepStates runs the periodic deletion of obsolete state now.
func (s *Service) SweepStates(ctx context.Context) error { return s.states.Sweep(ctx) }
