package authz

import (
	"context"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// changeAuditor is implemented by a Security that audits changes of other data than its own.
type changeAuditor interface {
	RecordChange(who *auth.Identity, detail string, outcomeUnknown bool)
}

// RecordChange audits a change that ended with err, unless it has certainly not been applied.
// detail must contain no secret.
func (z *Authorizer) RecordChange(ctx context.Context, who *auth.Identity, detail string, err error) {
	audit, ok := z.security.(changeAuditor)
	if ok && who != nil && (err == nil || problem.OutcomeOf(err) == problem.Unknown || server.MayHaveWritten(ctx)) {
		audit.RecordChange(who, detail, err != nil)
	}
}
