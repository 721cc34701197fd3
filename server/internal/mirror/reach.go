package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
)

// A source is reachable as long as one of its brokers is, whichever addresses the settings list.

// knownSource accepts nil for a mirror that was deleted.
func knownSource(m *mirrors.Mirror) source.Known {
	if m == nil {
		return source.Known{}
	}
	return source.Known{ClusterID: m.SourceClusterID, Brokers: m.SourceBrokers}
}

// brokersAfter returns the value of SourceBrokers after a response of the source.
func (s *Service) brokersAfter(m *mirrors.Mirror, there *source.Metadata) []string {
	if !s.meta.Allows(format.SourceBrokers) {
		return nil
	}
	return knownSource(m).After(there).Brokers
}

// keepBrokers stores the source's addresses whenever they change, so that every node has them, also after a restart.
func (r *runner) keepBrokers(ctx context.Context) {
	for retry.Sleep(ctx, r.o.Interval/2) {
		m, err := r.mirror()
		if err != nil || m.Paused || m.Promoted {
			return
		}
		there, err := r.client.Describe(ctx, []string{}) // the synchronizations report a failure
		if brokers := r.brokersAfter(m, &there); err == nil && !slices.Equal(brokers, m.SourceBrokers) {
			_ = r.update(ctx, func(m *mirrors.Mirror) error { m.SourceBrokers = brokers; return nil }) // the next round repeats it
		}
	}
}

// checkReachable also reports whether the failure is that no address has responded, not even with a rejection.
func (s *Service) checkReachable(ctx context.Context, m *mirrors.Mirror) (silent bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	client, err := source.Connect(&m.Settings, knownSource(m), s.dialer.Dial)
	if err != nil {
		return false, err
	}
	defer client.Close()
	if _, err := client.Describe(ctx, []string{}); err != nil {
		return !client.Responded() && !errors.Is(err, errNotAllowed), unavailable(&m.Settings, err)
	}
	return false, nil
}

// adviseForce suggests a forced promotion only for a silent source, because one that runs would stay writable.
func adviseForce(err error, silent bool) error {
	if !silent {
		return fmt.Errorf("%w; the source may still be running, so correct this and promote again", err)
	}
	return fmt.Errorf("%w; if it is lost, promote by force", err)
}
