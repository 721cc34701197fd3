package api

import (
	"net/http"
	"time"

	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server/auth"
)

type lagHistoryJSON struct {
	Samples []lagSampleJSON `json:"samples"`
}

type lagSampleJSON struct {
	AgeSeconds float64 `json:"age_seconds"`
	Lag        int64   `json:"lag"`
	Incomplete bool    `json:"incomplete,omitempty"`
}

// describeLagHistory implements GET /v1/cluster/lag/history.
func (s *Server) describeLagHistory(w http.ResponseWriter, _ *http.Request) error {
	who, history := middleware.Identity(w), lagHistoryJSON{Samples: []lagSampleJSON{}}
	visible := func(group, topic string) bool {
		return s.authz.MayDescribe(who, auth.Group, group) && (topic == "" || s.authz.MayDescribe(who, auth.Topic, topic))
	}
	if s.lagHistory != nil {
		s.lagHistory(visible, func(at time.Time, lag int64, incomplete bool) {
			history.Samples = append(history.Samples, lagSampleJSON{time.Since(at).Round(time.Millisecond).Seconds(), lag, incomplete})
		})
	}
	return response.WriteJSON(w, history)
}
