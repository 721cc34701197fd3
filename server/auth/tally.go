package auth

import "sync"

// DenialKind is the key by which a client's denied requests are grouped. Denials with equal keys count together.
type DenialKind struct {
	reason                           Reason
	served                           bool
	operation                        Operation
	resource                         Resource
	protocol, token, request, detail string
}

// Kind returns the key under which d is grouped. The key omits details that do not change the fix. An anonymous
// client must log in, whichever permission it lacks. A filtered list is one problem, whichever names it omits.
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

// Tally records the kinds of denials that one request has caused, so that a request that checks a
// permission many times is counted once. The zero value is ready to use, and safe for concurrent use.
type Tally struct {
	// WrongCredentials is set for a request that is anonymous because its credentials are wrong.
	WrongCredentials bool

	mu    sync.Mutex
	first DenialKind // the first kind seen; most requests have only one, and so need no map
	more  map[DenialKind]struct{}
}

// Repeats records d, and reports whether the request already had a denial of the same kind. On a nil Tally,
// it always returns false.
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
