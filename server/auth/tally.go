package auth

import "sync"

// DenialKind groups a client's denials. Denials of the same kind are counted together.
type DenialKind struct {
	reason                           Reason
	served                           bool
	operation                        Operation
	resource                         Resource
	protocol, token, request, detail string
}

// Kind returns the denial's kind. It ignores details that do not affect how to fix the denial: the
// permission that an anonymous client lacks, and the names of the resources that a list omits.
func (d *Denial) Kind() DenialKind {
	k := DenialKind{served: d.Served, protocol: d.Protocol, reason: ReasonLogin}
	if !d.Who.Known() {
		if d.Reason == ReasonCredentials {
			k.reason = d.Reason
		}
		return k
	}
	k.reason, k.operation, k.resource, k.token, k.detail = d.Reason, d.Operation, d.Resource, d.Who.Token, d.Detail
	switch d.Reason {
	case ReasonFiltered:
		k.resource.Name = ""
	case ReasonAdmin:
		k.request = d.Request
	}
	return k
}

// Tally holds the denials of one request, which may check a permission many times. The zero
// value is ready, and safe for concurrent use.
type Tally struct {
	// WrongCredentials is set for a request that is anonymous because its credentials are wrong.
	WrongCredentials bool

	mu    sync.Mutex
	first DenialKind // avoids a map for the common case of one kind
	more  map[DenialKind]struct{}
}

// Repeats adds a denial, and reports whether the request already had one of its kind. A nil
// Tally has none.
func (t *Tally) Repeats(d *Denial) bool {
	if t == nil {
		return false
	}
	kind := d.Kind()
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, seen := t.more[kind]; seen || t.first == kind {
		return true
	}
	switch {
	case t.first == DenialKind{}:
		t.first = kind
	case t.more == nil:
		t.more = map[DenialKind]struct{}{kind: {}}
	default:
		t.more[kind] = struct{}{}
	}
	return false
}
