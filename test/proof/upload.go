package proof

import (
	"context"

	"github.com/chroniklog/chronik/server"
)

// PlanUpload is an optional method, and part of choosing partitions.
func (j *httpBroker) PlanUpload(ctx context.Context, t server.Topic, p int32, key string, wait bool) (*server.UploadPlan, error) {
	j.touch(ctx, "Broker.ChoosePartition", t.Name)
	u, ok := j.Broker.(interface {
		PlanUpload(ctx context.Context, t server.Topic, p int32, key string, wait bool) (*server.UploadPlan, error)
	})
	if !ok {
		return nil, nil
	}
	return u.PlanUpload(ctx, t, p, key, wait)
}
