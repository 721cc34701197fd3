package forward

import (
	"context"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// KeyScoper is a Local that scopes Idempotency-Keys by user.
type KeyScoper interface {
	RemembersFor(ctx context.Context, id plog.ID, k partition.Attempt) (bool, error)
}

// RemembersFor is Remembers for one owner and body. It is sent only after all nodes have agreed on
// format.Owners.
var RemembersFor = Method[partition.Attempt, bool]{82, ErrUnreachable, attemptField, yes,
	onLocal(func(ctx context.Context, l KeyScoper, id plog.ID, k partition.Attempt) (bool, error) {
		return l.RemembersFor(ctx, id, k)
	}), false}

var scopedKeyField = field[partition.ScopedKey]{
	func(e *encoder, k partition.ScopedKey) { e.str(k.Key); e.owner(k.Owner) },
	func(d *decoder) partition.ScopedKey { return partition.ScopedKey{Key: d.str(), Owner: d.owner()} },
}

var attemptField = field[partition.Attempt]{
	func(e *encoder, k partition.Attempt) {
		e.b = append(e.b, k.BodyHash[:]...)
		scopedKeyField.put(e, k.ScopedKey)
	},
	func(d *decoder) (k partition.Attempt) {
		d.Fill(k.BodyHash[:])
		k.ScopedKey = scopedKeyField.get(d)
		return k
	},
}

// owner is the optional last field of a message. Owners are unknown until all nodes have
// agreed on format.Owners, so an older node never receives one.
func (e *encoder) owner(o partition.Owner) {
	if !o.Unknown() {
		e.b = append(e.b, o[:]...)
	}
}

func (d *decoder) owner() (o partition.Owner) {
	if d.Len() == 0 {
		return o
	}
	if d.Fill(o[:]); o.Unknown() {
		d.Fail("bad owner")
	}
	return o
}
