package proof

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/auth"
)

// EndSessionsOf forwards a method that the API finds by a type assertion.
func (j *httpJudge) EndSessionsOf(ctx context.Context, who *auth.Identity, name string) error {
	ender, ok := j.Security.(interface {
		EndSessionsOf(ctx context.Context, who *auth.Identity, name string) error
	})
	if !ok {
		return errors.ErrUnsupported
	}
	return ender.EndSessionsOf(ctx, who, name)
}
