package push

import (
	"fmt"

	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/security"
)

// quotaChunks is how many parts of a second's quota a dispatcher takes at a time.
const quotaChunks = 4

// authorize returns the identity that a queue pushes with, or why it must not push. An error
// comes with the denial to record.
func authorize(s *security.Service, q *queue.Queue) (*auth.Identity, auth.Denial, error) {
	p := q.Settings.Push
	denial := auth.Denial{Protocol: "http", Request: "push", Detail: "queue " + q.Name}
	who, err := p.RunsAs().Identity(s)
	if err != nil {
		denial.Who, denial.Reason = &auth.Identity{Principal: p.Owner}, auth.ReasonRevoked
		if p.Owner == "" {
			denial.Who.Principal = auth.Anonymous
		}
		return nil, denial, fmt.Errorf("%w; set push again as a user who may read the queue", err)
	}
	resources := []auth.Resource{{Type: auth.Group, Name: q.Name}}
	for _, topic := range q.Settings.Topics {
		resources = append(resources, auth.Resource{Type: auth.Topic, Name: topic})
	}
	for _, on := range resources {
		if !s.Allowed(who, auth.Read, on) {
			denial.Who, denial.Reason, denial.Operation, denial.Resource = who, auth.ReasonACL, auth.Read, on
			what := fmt.Sprintf("group %q", q.Name)
			if on.Type == auth.Topic { // users who may not describe the topic see this error too
				what = "one of the queue's topics, which the audit log names"
			}
			return nil, denial, fmt.Errorf("the owner %s does not have Read on %s; grant it, or set push again as another user",
				who.Principal, what)
		}
	}
	return who, auth.Denial{}, nil
}

// withinQuota reduces room to what the owner's quotas allow now.
func withinQuota(s *security.Service, who *auth.Identity, q *queue.Queue, room load) load {
	if q.Settings.ResultTTL > 0 && s.Throttle(who, "", auth.ProducerByteRate, 0) > 0 {
		return load{}
	}
	limit := func(kind string, n int) int {
		switch rate := s.Allowance(who, "", kind); {
		case rate == 0:
			return n
		case s.Throttle(who, "", kind, 0) > 0:
			return 0
		default:
			return min(n, max(rate/quotaChunks, 1))
		}
	}
	return load{requests: limit(auth.RequestRate, room.requests), bytes: limit(auth.ConsumerByteRate, room.bytes)}
}

// charge counts requests against the owner's quotas.
func charge(s *security.Service, who *auth.Identity, used load) {
	s.Throttle(who, "", auth.RequestRate, used.requests)
	s.Throttle(who, "", auth.ConsumerByteRate, used.bytes)
}
