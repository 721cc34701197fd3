package metalog

import (
	"context"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// AgreementTimeout is how long a request waits for a cluster that was just upgraded
// to agree on a version, which takes one heartbeat from each node.
const AgreementTimeout = 3 * time.Second

// UpgradeRemedy is the advice in errors about a feature that the cluster's version does not allow.
const UpgradeRemedy = "every node of the cluster must be upgraded and running first; remove nodes that are permanently down"

// ExplainUpgrade is UpgradeRemedy with the nodes that it applies to.
func (l *Log) ExplainUpgrade(ctx context.Context) string {
	return UpgradeRemedy + "; " + l.AwaitedNodes(ctx)
}

// Allows reports whether f may be stored. A single node needs no agreement.
func (l *Log) Allows(f format.Feature) (yes bool) {
	l.View(func(img *meta.Image) {
		if yes = f.Allowed(img.Version()); !yes {
			brokers := img.Brokers()
			yes = len(img.Members()) <= 1 && len(brokers) == 1 && brokers[0].ID == l.o.Node
		}
	})
	return yes
}

// AgreedOn reports whether the cluster has agreed on a version that includes f.
func (l *Log) AgreedOn(f format.Feature) (yes bool) {
	l.View(func(img *meta.Image) { yes = f.Allowed(img.Version()) })
	return yes
}

// AwaitAllowed is like Allows, but waits up to AgreementTimeout. After a timeout the cluster counts as mixed, and no
// call waits until one of its nodes changes.
func (l *Log) AwaitAllowed(ctx context.Context, f format.Feature) bool {
	changes := l.nodeChanges.Load()
	if at := l.mixedAt.Load(); at != nil && *at == changes {
		return l.Allows(f)
	}
	limited, cancel := context.WithTimeout(ctx, AgreementTimeout)
	defer cancel()
	err := l.AwaitCondition(limited, func() bool { return l.Allows(f) })
	if err != nil && ctx.Err() == nil {
		l.mixedAt.Store(&changes)
	}
	return err == nil
}

// AwaitedNodes names the nodes that keep the cluster from agreeing on this release's version.
func (l *Log) AwaitedNodes(ctx context.Context) string { return raft.AwaitedNodes(ctx, l.Metadata) }

// RequireFormat waits until the cluster has agreed on a version that includes f. If an older node may be
// present, it wraps notUpgraded, which gives the feature's error code, with the remedy.
func (l *Log) RequireFormat(ctx context.Context, f format.Feature, notUpgraded error) error {
	if !l.AwaitAllowed(ctx, f) {
		return fmt.Errorf("%w: %s", notUpgraded, l.ExplainUpgrade(ctx))
	}
	// An upgraded single node allows a feature before its first heartbeat, but commands need the agreed version.
	if err := l.AwaitCondition(ctx, func() bool { return l.AgreedOn(f) }); err != nil {
		return fmt.Errorf("%w: the cluster has not agreed on a version yet: %v", domain.ErrUnavailable, err)
	}
	return nil
}

// AwaitSchemasAgreed waits until the cluster's version allows changes of the schema registry.
func (l *Log) AwaitSchemasAgreed(ctx context.Context) error {
	notUpgraded := fmt.Errorf("%w: the schema registry cannot be changed yet", domain.ErrUnavailable)
	return l.RequireFormat(ctx, spaces.Of(spaces.Schemas).Format, notUpgraded)
}
