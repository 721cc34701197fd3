package api

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/server"
)

// An offset alone does not say whether it was read before or after a rewind. In a request, the header logAsOf has the
// time at which the client got its offsets. In a response, it has the time of the latest rewind, which serves as well.
const logAsOf = "Log-As-Of"

type asOfKey struct{}

// withAsOf gives every response the header logAsOf, and passes that of the request to asOfIn.
func (s *Server) withAsOf(next http.Handler) http.Handler {
	return handle(func(w http.ResponseWriter, r *http.Request) error {
		s.setAsOf(w.Header(), 0)
		if lines := r.Header[logAsOf]; lines != nil {
			at, err := request.ParseMillis(logAsOf, lines[0], s.now)
			if err != nil {
				return err
			}
			r = r.WithContext(context.WithValue(r.Context(), asOfKey{}, max(at, 1)))
		}
		next.ServeHTTP(w, r)
		return nil
	})
}

// asOfIn returns the time in a request's header logAsOf, which is at least 1, or 0 without that header.
func asOfIn(ctx context.Context) int64 {
	at, _ := ctx.Value(asOfKey{}).(int64)
	return at
}

// setAsOf must precede the lookup of the response's offsets. known is an event that these offsets reflect, or 0.
func (s *Server) setAsOf(h http.Header, known int64) {
	if id := max(known, s.latestRewind()); id != 0 {
		h[logAsOf] = []string{itoa(id)}
	}
}

// renewAsOf follows a wait, during which the read's positions may have followed a rewind.
func renewAsOf(h http.Header, reader *read.Reader) {
	if sent, _ := strconv.ParseInt(h.Get(logAsOf), 10, 64); reader.AsOf() > sent { // without the header, it is 0
		h[logAsOf] = []string{itoa(reader.AsOf())}
	}
}

// checkAsOf rejects a request whose position next follows records that were lost after its header logAsOf.
func (s *Server) checkAsOf(ctx context.Context, topic string, p int32, next int64) error {
	asOf := asOfIn(ctx)
	if asOf == 0 {
		return nil
	}
	t, err := s.broker.Topic(topic)
	if err != nil {
		return nil // a new topic has no rewinds
	}
	err = write.CheckAsOf(s.broker.TopicLimits(t).Takeovers, asOf, p, next, problem.CodeOffsetConflict)
	if rewound, ok := errors.AsType[*problem.Error](err); ok {
		if offsets, err := s.broker.Offsets(ctx, topic, p); err == nil {
			rewound.Members.CurrentOffset = &offsets.LogEnd
		}
	}
	return err
}

// mayBeReplaced reports whether the client may know another record at this offset.
func (s *Server) mayBeReplaced(ctx context.Context, t server.Topic, p int32, offset int64) bool {
	history := s.broker.TopicLimits(t).Takeovers
	return max(history.Before(p, offset), history.Restored) > asOfIn(ctx)
}

// offsetsTag names the offsets of an ETag. last is the highest of them, whose record a rewind may have replaced.
func (s *Server) offsetsTag(t server.Topic, p int32, offsets string, last int64) string {
	if id := s.broker.TopicLimits(t).Takeovers.Before(p, last); id != 0 {
		return offsets + "@" + itoa(id)
	}
	return offsets
}
