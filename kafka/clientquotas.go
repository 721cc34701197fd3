package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// Quota entity types.
const (
	userEntity   = "user"
	clientEntity = "client-id"
	ipEntity     = "ip" // valid in filters, but Chronik has no IP quotas
)

// quotaEntity maps entity types to the names that a quota applies to. A nil name is the default entity.
type quotaEntity map[string]*string

func entityOf(user, clientID string) quotaEntity {
	o := quotaEntity{}
	for kind, name := range map[string]string{userEntity: user, clientEntity: clientID} {
		switch name {
		case "":
		case DefaultEntity:
			o[kind] = nil
		default:
			o[kind] = &name
		}
	}
	return o
}

// checkFilter validates the filter of a DescribeClientQuotas request.
func checkFilter(list []kmsg.DescribeClientQuotasRequestComponent) error {
	seen := seenSet[string]{}
	for i := range list {
		c := &list[i]
		switch {
		case c.EntityType != userEntity && c.EntityType != clientEntity && c.EntityType != ipEntity:
			return fmt.Errorf("%w: quota entity type %q is not supported; use user or client-id", auth.ErrInvalid, c.EntityType)
		case seen.repeats(c.EntityType):
			return fmt.Errorf("%w: the filter has %s twice", auth.ErrInvalid, c.EntityType)
		case c.MatchType < 0 || c.MatchType > 2 || c.MatchType == 0 && c.Match == nil:
			return fmt.Errorf("%w: the filter for %s matches nothing", auth.ErrInvalid, c.EntityType)
		}
	}
	return nil
}

// matches reports whether the entity matches a filter. A strict filter also requires that the
// entity has no types other than those in the filter.
func (o quotaEntity) matches(list []kmsg.DescribeClientQuotasRequestComponent, strict bool) bool {
	for i := range list {
		name, has := o[list[i].EntityType]
		switch {
		case !has:
			return false
		case list[i].MatchType == 0 && (name == nil || *name != *list[i].Match), list[i].MatchType == 1 && name != nil:
			return false
		}
	}
	return !strict || len(o) == len(list)
}

// describeQuotas handles DescribeClientQuotas (KIP-546).
func (k *Listener) describeQuotas(_ context.Context, call *call, req *kmsg.DescribeClientQuotasRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeClientQuotasResponse()
	err := call.authorizeCluster()
	if err == nil {
		err = checkFilter(req.Components)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeOf(err), message(err)
		return resp
	}
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{} // not nil: a null list would signal an error
	if k.security == nil {
		return resp
	}
	k.security.EachQuota(func(user, clientID string, limits map[string]float64) {
		o := entityOf(user, clientID)
		if !o.matches(req.Components, req.Strict) {
			return
		}
		e := kmsg.NewDescribeClientQuotasResponseEntry()
		for _, kind := range slices.Sorted(maps.Keys(o)) {
			part := kmsg.NewDescribeClientQuotasResponseEntryEntity()
			part.Type, part.Name = kind, o[kind]
			e.Entity = append(e.Entity, part)
		}
		for _, name := range slices.Sorted(maps.Keys(limits)) {
			v := kmsg.NewDescribeClientQuotasResponseEntryValue()
			v.Key, v.Value = name, limits[name]
			e.Values = append(e.Values, v)
		}
		resp.Entries = append(resp.Entries, e)
	})
	return resp
}

// alterQuotas handles AlterClientQuotas. Each entry succeeds or fails independently.
func (k *Listener) alterQuotas(ctx context.Context, call *call, req *kmsg.AlterClientQuotasRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	resp := kmsg.NewPtrAlterClientQuotasResponse()
	who, denied := call.identity(), call.authorizeCluster()
	if who == nil { // the client's credentials have just been revoked
		return resp
	}
	for i := range req.Entries {
		want := &req.Entries[i]
		e := quotaResult(want)
		err := denied
		if err == nil {
			err = call.changeResult(k.alterQuota(ctx, who, want, req.ValidateOnly))
		}
		e.ErrorCode, e.ErrorMessage = codeOf(err), message(err)
		resp.Entries = append(resp.Entries, e)
	}
	return resp
}

// quotaResult returns a response entry with the same entity as the request entry.
func quotaResult(want *kmsg.AlterClientQuotasRequestEntry) kmsg.AlterClientQuotasResponseEntry {
	e := kmsg.NewAlterClientQuotasResponseEntry()
	for _, from := range want.Entity {
		part := kmsg.NewAlterClientQuotasResponseEntryEntity()
		part.Type, part.Name = from.Type, from.Name
		e.Entity = append(e.Entity, part)
	}
	return e
}

func (k *Listener) alterQuota(ctx context.Context, who *auth.Identity, want *kmsg.AlterClientQuotasRequestEntry,
	validateOnly bool,
) error {
	names := make(map[string]string)
	for _, part := range want.Entity {
		name := DefaultEntity
		if part.Name != nil {
			name = *part.Name
		}
		switch _, twice := names[part.Type]; {
		case part.Type != userEntity && part.Type != clientEntity:
			return fmt.Errorf("%w: quota entity type %q is not supported; use user or client-id", auth.ErrInvalid, part.Type)
		case twice:
			return fmt.Errorf("%w: the quota has %s twice", auth.ErrInvalid, part.Type)
		case part.Name != nil && (name == "" || name == DefaultEntity):
			return fmt.Errorf("%w: %q is not a valid %s name", auth.ErrInvalid, name, part.Type)
		}
		names[part.Type] = name
	}
	limits := make(map[string]*float64, len(want.Ops))
	for i := range want.Ops {
		op := &want.Ops[i]
		if _, twice := limits[op.Key]; twice {
			return fmt.Errorf("%w: %s is changed twice", auth.ErrInvalid, op.Key)
		}
		if limits[op.Key] = &op.Value; op.Remove {
			limits[op.Key] = nil
		}
	}
	return k.security.AlterQuota(ctx, who, names[userEntity], names[clientEntity], limits, validateOnly)
}
