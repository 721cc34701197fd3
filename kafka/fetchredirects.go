package kafka

import "time"

const (
	// redirectPause is how long the leader itself serves a consumer that ignored a redirect to a follower.
	redirectPause = 5 * time.Second
	// maxRedirects is the number of remembered redirects above which a connection forgets the old ones.
	maxRedirects = 1024
)

// redirects remembers for which partitions the leader has redirected a connection to a follower. It is used to break
// redirect loops. If the follower is missing from their metadata, kafka-python and aiokafka return to the leader
// immediately, without refreshing the metadata. The zero value is ready to use.
type redirects struct {
	last map[fetchKey]lastRedirect
}

type lastRedirect struct {
	offset   int64
	returned time.Time // when the consumer fetched that offset from the leader again; zero until then
}

// paused reports whether the leader must serve a partition itself, because the consumer has ignored a redirect. That is
// assumed if the consumer fetches the same offset from the leader again, no matter how much later. The pause then lasts
// for redirectPause. now is the request's arrival time, so a waiting request always gets the same result.
func (rs *redirects) paused(p *fetchPart, now time.Time) bool {
	last, ok := rs.last[p.fetchKey]
	if ok && last.returned.IsZero() && last.offset == p.offset {
		last.returned = now
		rs.last[p.fetchKey] = last
	}
	return !last.returned.IsZero() && now.Sub(last.returned) < redirectPause
}

// note remembers the redirects in a response, so that paused can recognize them in the next request. If there are more
// than maxRedirects, it forgets those of earlier responses, but never those of this response.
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
