package proof

import (
	"context"

	"github.com/chroniklog/chronik/server"
)

// PlanUpload is an optional method, and part of choosing partitions.
func (j *httpBroker) PlanUpload(ctx context.Context, req server.UploadRequest) (*server.UploadPlan, error) {
	j.touch(ctx, "Broker.ChoosePartition", req.Topic.Name)
	u, ok := j.Broker.(interface {
		PlanUpload(ctx context.Context, req server.UploadRequest) (*server.UploadPlan, error)
	})
	if !ok {
		return nil, nil
	}
	return u.PlanUpload(ctx, req)
}
