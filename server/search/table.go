package search

import (
	"errors"
	"reflect"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/chroniklog/chronik/server/jsonscan"
)

// entries are named values in their order. A name may come more than once:
// then the last one counts.
type entries interface {
	count() int
	name(i int) string
	find(name string) int // the last of that name, or -1; after count
	value(i int) ref.Val
}

// table is CEL's map over entries. It reads no value that isn't asked for, and
// goes through them in their order, so that the same record gives the same
// answer each time.
type table struct {
	entries entries
	asked   int
	last    map[string]int // of each name; nil until it is worth its making
}

// fewAsked is how many names are looked for one by one.
const fewAsked = 16

func (t *table) names() map[string]int {
	if t.last == nil {
		n := t.entries.count()
		t.last = make(map[string]int, n)
		for i := range n {
			t.last[t.entries.name(i)] = i
		}
	}
	return t.last
}

// find is where the value of a name is, or -1.
func (t *table) find(name string) int {
	if t.asked++; t.asked <= fewAsked {
		t.entries.count()
		return t.entries.find(name)
	}
	if i, found := t.names()[name]; found {
		return i
	}
	return -1
}

// Find implements traits.Mapper.
func (t *table) Find(key ref.Val) (ref.Val, bool) {
	name, ok := key.(types.String)
	if !ok {
		return nil, false
	}
	i := t.find(string(name))
	if i < 0 {
		return nil, false
	}
	return t.entries.value(i), true
}

// Get implements traits.Indexer.
func (t *table) Get(key ref.Val) ref.Val {
	value, found := t.Find(key)
	if !found {
		return types.NewErr("no such key: %v", key)
	}
	return value
}

// Contains implements traits.Container.
func (t *table) Contains(key ref.Val) ref.Val {
	_, found := t.Find(key)
	return types.Bool(found)
}

// Size implements traits.Sizer.
func (t *table) Size() ref.Val { return types.Int(len(t.names())) }

// Iterator implements traits.Iterable.
func (t *table) Iterator() traits.Iterator { return &names{t: t, last: t.names()} }

// Equal implements ref.Val.
func (t *table) Equal(other ref.Val) ref.Val {
	o, ok := other.(traits.Mapper)
	if !ok || o.Size() != t.Size() {
		return types.False
	}
	for name, i := range t.names() {
		value, found := o.Find(types.String(name))
		if !found || types.Equal(t.entries.value(i), value) != types.True {
			return types.False
		}
	}
	return types.True
}

// String keeps the record out of messages, which may outlive it.
func (t *table) String() string { return "an object" }

// Type implements ref.Val.
func (t *table) Type() ref.Type { return types.MapType }

// Value implements ref.Val.
func (t *table) Value() any { return t }

// ConvertToType implements ref.Val.
func (t *table) ConvertToType(to ref.Type) ref.Val {
	switch to {
	case types.MapType:
		return t
	case types.TypeType:
		return types.MapType
	}
	return types.NewErr("an object cannot be converted to %s", to.TypeName())
}

var errNative = errors.New("record values cannot be converted to native types")

// ConvertToNative implements ref.Val.
func (t *table) ConvertToNative(reflect.Type) (any, error) { return nil, errNative }

// names goes through those of a table.
type names struct {
	t    *table
	last map[string]int
	next int
}

// HasNext implements traits.Iterator.
func (n *names) HasNext() ref.Val {
	for ; n.next < n.t.entries.count(); n.next++ {
		if n.last[n.t.entries.name(n.next)] == n.next {
			return types.True
		}
	}
	return types.False
}

// Next implements traits.Iterator.
func (n *names) Next() ref.Val {
	if n.HasNext() != types.True {
		return nil
	}
	n.next++
	return types.String(n.t.entries.name(n.next - 1))
}

// Type implements ref.Val.
func (n *names) Type() ref.Type { return types.IteratorType }

// Value implements ref.Val.
func (n *names) Value() any { return nil }

// Equal implements ref.Val.
func (n *names) Equal(ref.Val) ref.Val { return types.False }

// ConvertToType implements ref.Val.
func (n *names) ConvertToType(ref.Type) ref.Val { return types.WrapErr(errNative) }

// ConvertToNative implements ref.Val.
func (n *names) ConvertToNative(reflect.Type) (any, error) { return nil, errNative }

// list is an array of a document. Its elements are read when one of them is
// asked for; what nests in them is not.
type list struct {
	d    *document
	at   jsonscan.Span
	read traits.Lister
}

func (l *list) elements() traits.Lister {
	if l.read == nil {
		found, err := l.d.index(l.at)
		if err != nil {
			cancel(err)
		}
		values := make([]ref.Val, len(found))
		for i := range found {
			values[i] = l.d.at(found[i].Value)
		}
		l.read = types.NewRefValList(types.DefaultTypeAdapter, values)
	}
	return l.read
}

// Add implements traits.Adder.
func (l *list) Add(other ref.Val) ref.Val { return l.elements().Add(other) }

// Contains implements traits.Container.
func (l *list) Contains(value ref.Val) ref.Val { return l.elements().Contains(value) }

// Get implements traits.Indexer.
func (l *list) Get(index ref.Val) ref.Val { return l.elements().Get(index) }

// Iterator implements traits.Iterable.
func (l *list) Iterator() traits.Iterator { return l.elements().Iterator() }

// Size implements traits.Sizer.
func (l *list) Size() ref.Val { return l.elements().Size() }

// Equal implements ref.Val.
func (l *list) Equal(other ref.Val) ref.Val { return l.elements().Equal(other) }

// String keeps the record out of messages, which may outlive it.
func (l *list) String() string { return "a list" }

// Type implements ref.Val.
func (l *list) Type() ref.Type { return types.ListType }

// Value implements ref.Val.
func (l *list) Value() any { return l }

// ConvertToType implements ref.Val.
func (l *list) ConvertToType(to ref.Type) ref.Val { return l.elements().ConvertToType(to) }

// ConvertToNative implements ref.Val.
func (l *list) ConvertToNative(reflect.Type) (any, error) { return nil, errNative }
