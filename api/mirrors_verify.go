package api

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/client"
)

func countVerification(s *client.MirrorVerifySummary, result string) {
	s.Partitions++
	switch result {
	case "equal":
		s.Equal++
	case "different":
		s.Different++
	default:
		s.Failed++
	}
}

// verifyMirror implements POST /v1/mirrors/{mirror}/verify. The response starts with the first
// result or heartbeat, so an early error still gets its status.
func (s *Server) verifyMirror(w http.ResponseWriter, r *http.Request, name string) error {
	var body mirrorTopicsJSON
	if err := readMirrorRequest(r, &body, &body.Topics); err != nil {
		return err
	}
	out := s.newResponse(w, response.NDJSON)
	defer out.Release()
	out.ClearDeadline()
	_ = out.Ctrl.SetReadDeadline(time.Time{}) // that of the body would cancel the request; fails only in tests
	write := func(line any) error {
		text, err := json.Marshal(line)
		if err != nil {
			return err
		}
		if !out.Started {
			s.authz.RecordChange(r.Context(), middleware.Identity(w), mirrorAction("verify", name, body.Topics), nil)
			w.Header().Set("Cache-Control", "no-store, no-transform")
			w.Header().Set("X-Accel-Buffering", "no") // nginx
			out.Start()
		}
		out.Send(append(text, '\n'))
		out.Flush()
		return out.Err
	}
	err := s.runVerification(w, r, name, body.Topics, write)
	if err == nil || !out.Started {
		return err
	}
	middleware.NoteError(w, err)
	_ = write(map[string]any{"error": problem.Report(w, r, err)}) // fails only if the client has disconnected
	return nil
}

// runVerification writes the results, heartbeats and, only after a complete verification, the summary.
func (s *Server) runVerification(w http.ResponseWriter, r *http.Request, name string, topics []string, write func(line any) error) error {
	ctx, cancel := context.WithCancel(r.Context())
	results, done := make(chan server.MirrorVerification), make(chan struct{})
	var failure error
	go func() {
		defer close(done)
		failure = s.mirrors.Verify(ctx, name, topics, func(v server.MirrorVerification) error {
			select {
			case results <- v:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}()
	defer func() {
		cancel()
		<-done
	}()
	heartbeat := time.NewTicker(s.limits.Heartbeat)
	defer heartbeat.Stop()
	var summary client.MirrorVerifySummary
	for finished := false; !finished; {
		var line any
		select {
		case v := <-results:
			countVerification(&summary, v.Result)
			line = v
		case <-heartbeat.C:
			line = map[string]any{"heartbeat": summary}
		case <-s.broker.Draining():
			return server.ErrShuttingDown
		case <-done:
			if err := cmp.Or(failure, ctx.Err()); err != nil {
				return err
			}
			line, finished = map[string]any{"end": summary}, true
		}
		if err := middleware.Reauthorize(w, r); err != nil {
			return err
		}
		if err := write(line); err != nil {
			return err
		}
	}
	return nil
}
