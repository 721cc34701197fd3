package kafka

import "time"

const (
	// redirectPause is how long the leader itself serves a consumer that ignored a redirect to a follower.
	redirectPause = 5 * time.Second
	// maxRedirects is the number of remembered redirects above which a connection forgets the old ones.
	maxRedirects = 1024
)

// redirects remembers the partitions for which a connection was redirected to a follower, to
// break redirect loops: kafka-python and aiokafka return to the leader immediately if their
// metadata lacks the follower, and do not refresh it. The zero value is ready to use.
type redirects struct {
	last map[fetchKey]lastRedirect
}

type lastRedirect struct {
	offset   int64
	returned time.Time // when the consumer fetched that offset from the leader again; zero until then
}

// paused reports whether redirects are suspended for a partition, so that the leader must serve
// it. The pause begins when the consumer returns at the same offset, however much later. now is
// the request's arrival time, so the result does not change while the request waits.
func (rs *redirects) paused(p *fetchPart, now time.Time) bool {
	last, ok := rs.last[p.fetchKey]
	if ok && last.returned.IsZero() && last.offset == p.offset {
		last.returned = now
		rs.last[p.fetchKey] = last
	}
	return !last.returned.IsZero() && now.Sub(last.returned) < redirectPause
}

// note records the redirects of a response. It keeps all of them, even beyond maxRedirects, so
// that paused recognizes them in the next request.
func (rs *redirects) note(parts []*fetchPart, results []fetchResult) {
	reset := rs.last == nil || len(rs.last) > maxRedirects
	for i, p := range parts {
		if !results[i].redirected {
			continue
		}
		if reset {
			rs.last, reset = map[fetchKey]lastRedirect{}, false
		}
		rs.last[p.fetchKey] = lastRedirect{offset: p.offset}
	}
}
