package kafka

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// listConfigResources handles ListConfigResources (KIP-1142). Only nodes, topics and groups
// have configs, so the lists of Kafka's other resource types are empty. Version 0 lists client
// metrics subscriptions only.
func (k *Listener) listConfigResources(ctx context.Context, call *call, req *kmsg.ListConfigResourcesRequest) kmsg.Response {
	resp := kmsg.NewPtrListConfigResourcesResponse()
	if resp.ErrorCode = codeOf(call.authorizeCluster()); resp.ErrorCode != codeNone || req.Version == 0 {
		return resp
	}
	for _, kind := range req.ResourceTypes {
		switch kmsg.ConfigResourceType(kind) {
		case kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger,
			kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigResourceTypeGroupConfig:
		default:
			resp.ErrorCode = codeUnsupportedVersion
			return resp
		}
	}
	wanted := func(kind kmsg.ConfigResourceType) bool {
		return len(req.ResourceTypes) == 0 || slices.Contains(req.ResourceTypes, int8(kind))
	}
	add := func(kind kmsg.ConfigResourceType, name string) {
		r := kmsg.NewListConfigResourcesResponseConfigResource()
		r.Type, r.Name = int8(kind), name
		resp.ConfigResources = append(resp.ConfigResources, r)
	}
	if wanted(kmsg.ConfigResourceTypeBroker) {
		info := k.broker.Cluster()
		for _, node := range endpoints(ctx, &info, false) {
			add(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(node.id)))
		}
	}
	if wanted(kmsg.ConfigResourceTypeTopic) {
		k.allTopics(func(t server.Topic) {
			if call.canDescribe(t.Name) {
				add(kmsg.ConfigResourceTypeTopic, t.Name)
			}
		})
	}
	if wanted(kmsg.ConfigResourceTypeGroupConfig) {
		for _, name := range k.configuredGroups() {
			if call.allowedQuietly(auth.Describe, auth.Resource{Type: auth.Group, Name: name}) {
				add(kmsg.ConfigResourceTypeGroupConfig, name)
			}
		}
	}
	return resp
}
