package queue

import (
	"context"
	"errors"
)

type permitRequest struct{}

type permitResponse struct{}

func (s *Service) servePermits(context.Context, *permitRequest) (*permitResponse, error) {
	return nil, errors.ErrUnsupported
}
