package api

import (
	"errors"
	"net/http"
)

// Webhooks reports and tests the push delivery of queues.
type Webhooks interface{}

func (s *Server) listJobAttempts(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}

func (s *Server) listQueueAttempts(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}

func (s *Server) testWebhook(w http.ResponseWriter, r *http.Request, name string) error {
	return errors.ErrUnsupported
}
