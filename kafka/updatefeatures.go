package kafka

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The lowest and highest valid values of the UpgradeType field in UpdateFeatures.
const (
	featureUpgrade         = 1
	featureUnsafeDowngrade = 3
)

// updateFeatures handles UpdateFeatures. Feature levels cannot be changed, so an update is valid only if it names the
// current level. As in Kafka, one invalid update fails the whole request.
func (k *Listener) updateFeatures(_ context.Context, call *call, req *kmsg.UpdateFeaturesRequest) kmsg.Response {
	resp := kmsg.NewPtrUpdateFeaturesResponse()
	if err := call.authorizeCluster(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	for i := range req.FeatureUpdates {
		u := &req.FeatureUpdates[i]
		if err := k.checkFeatureUpdate(u); err != nil {
			resp.ErrorCode, resp.ErrorMessage, resp.Results = codeInvalidUpdateVersion, kmsg.StringPtr(err.Error()), nil
			return resp
		}
		r := kmsg.NewUpdateFeaturesResponseResult()
		r.Feature = u.Feature
		resp.Results = append(resp.Results, r)
	}
	return resp
}

func (k *Listener) checkFeatureUpdate(u *kmsg.UpdateFeaturesRequestFeatureUpdate) error {
	if u.UpgradeType < featureUpgrade || u.UpgradeType > featureUnsafeDowngrade {
		return fmt.Errorf("unknown upgrade type %d", u.UpgradeType)
	}
	for _, f := range k.features() {
		switch {
		case f.name != u.Feature:
		case f.level == 0:
			return fmt.Errorf("%s becomes %d when all nodes are upgraded, and can't be set", f.name, f.highest)
		case f.level != u.MaxVersionLevel:
			return fmt.Errorf("%s is always %d and can't be set to %d; older clients work with it", f.name, f.level, u.MaxVersionLevel)
		default:
			return nil
		}
	}
	return fmt.Errorf("feature %.128q is not supported: Chronik enables its features when all nodes are upgraded", u.Feature)
}
