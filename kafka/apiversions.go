package kafka

import (
	"context"
	"regexp"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// zeroFeatureLevelVersion is the first version of ApiVersions in which a supported feature may
// have the minimum level 0. Older Java clients fail on that level.
const zeroFeatureLevelVersion = 4

// softwareName matches the client software names and versions that KIP-511 allows.
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// handleApiVersions lists the supported APIs and versions. If the request's own version is unsupported,
// it responds in version 0 with UNSUPPORTED_VERSION and the list, so that the client can retry (KIP-511).
func handleApiVersions(_ context.Context, c *call, out *output) error {
	k := c.frame.c.k
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = c.version
	if c.unsupported {
		resp.ErrorCode = codeUnsupportedVersion
	} else {
		resp.ErrorCode = k.validateClient(c.req.(*kmsg.ApiVersionsRequest))
	}
	if resp.ErrorCode != codeInvalidRequest {
		// Clients cache this response, so the list of APIs must not change while the node runs. During a rolling upgrade,
		// the node therefore advertises the transaction APIs before they work.
		resp.ApiKeys = k.keys
		k.addFeatures(resp)
	}
	out.buf = resp.AppendTo(out.buf)
	return nil
}

// Tools such as Kafbat UI enable their functions by the broker's release. They read it from the feature
// metadata.version or, in their older versions, from the config inter.broker.protocol.version.
// They treat a level that is newer than they are as no version, so this is the last level of Kafka 4.0.
const (
	metadataFeature = "metadata.version"
	metadataLevel   = 25
	metadataRelease = "4.0-IV3"
)

// feature is one of Kafka's versioned features (KIP-584). Its level is 0 while it is not finalized.
type feature struct {
	name                   string
	level, lowest, highest int16
}

func (k *Listener) features() []feature {
	list := []feature{{name: metadataFeature, level: metadataLevel, lowest: metadataLevel, highest: metadataLevel}}
	if k.transactions != nil {
		list = append(list, feature{name: transactionName, level: transactionLevel, highest: transactionLevel})
	}
	if k.queues != nil {
		share := feature{name: shareFeature, highest: shareLevel}
		if k.queues.Catalog.Available() {
			share.level = shareLevel
		}
		list = append(list, share)
	}
	return list
}

func (k *Listener) addFeatures(resp *kmsg.ApiVersionsResponse) {
	for _, f := range k.features() {
		if f.level > 0 {
			final := kmsg.NewApiVersionsResponseFinalizedFeature()
			final.Name, final.MinVersionLevel, final.MaxVersionLevel = f.name, f.level, f.level
			resp.FinalizedFeatures = append(resp.FinalizedFeatures, final)
			resp.FinalizedFeaturesEpoch = int64(len(resp.FinalizedFeatures)) // a count that only grows
		}
		if f.lowest > 0 || resp.Version >= zeroFeatureLevelVersion {
			supported := kmsg.NewApiVersionsResponseSupportedFeature()
			supported.Name, supported.MinVersion, supported.MaxVersion = f.name, f.lowest, f.highest
			resp.SupportedFeatures = append(resp.SupportedFeatures, supported)
		}
	}
}

// validateClient checks the client's software name and version, and that the client has reached
// the cluster and node that it expects (KIP-1242).
func (k *Listener) validateClient(req *kmsg.ApiVersionsRequest) int16 {
	if req.Version >= 3 &&
		(!softwareName.MatchString(req.ClientSoftwareName) || !softwareName.MatchString(req.ClientSoftwareVersion)) {
		return codeInvalidRequest
	}
	if req.Version >= 5 && req.ClusterID != nil && req.NodeID >= 0 {
		if info := k.broker.Cluster(); *req.ClusterID != info.ClusterID || req.NodeID != info.NodeID {
			return codeRebootstrapRequired
		}
	}
	return codeNone
}

func (k *Listener) advertised() []kmsg.ApiVersionsResponseApiKey {
	list := make([]kmsg.ApiVersionsResponseApiKey, 0, len(k.apis))
	for i := range k.apis {
		if !k.supports(&k.apis[i]) {
			continue
		}
		a := kmsg.NewApiVersionsResponseApiKey()
		a.ApiKey, a.MinVersion, a.MaxVersion = k.apis[i].key, k.apis[i].advertised, k.apis[i].max
		list = append(list, a)
	}
	return list
}
