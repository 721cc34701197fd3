package jsonschema

import (
	"cmp"
	"runtime"
	"sync"
	"sync/atomic"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// A validator is a compiled schema with guards. It checks one value at a time, because the library passes no state to them.
type validator struct {
	budget
	nodes   []*node
	frames  []frame
	failed  *lib.ValidationError // stands for every violation that a frame has recorded
	stopped *violation           // the limit that ended validation, unless it was the budget
}

func newValidator(g *graph) *validator {
	v := &validator{nodes: g.nodes, failed: &lib.ValidationError{}}
	for _, n := range g.nodes {
		installGuard(v, n)
	}
	return v
}

func (v *validator) top() *frame { return &v.frames[len(v.frames)-1] }

// A validatorPool compiles more copies of a schema when they are needed for concurrent calls.
type validatorPool struct {
	compile func() (*graph, error)
	slots   chan struct{}
	// Only the first copy counts in MemoryBytes, so the garbage collector may take the others.
	first     *validator
	firstBusy atomic.Bool
	others    sync.Pool
}

func (g *graph) attachPool(compile func() (*graph, error)) {
	copies := max(1, min(runtime.GOMAXPROCS(0), maxPooledSize/g.size))
	p := &validatorPool{compile: compile, slots: make(chan struct{}, copies), first: newValidator(g)}
	for i, n := range g.nodes {
		n.pool, n.index = p, i
	}
}

func (p *validatorPool) get() (*validator, error) {
	if p.firstBusy.CompareAndSwap(false, true) {
		return p.first, nil
	}
	if v, ok := p.others.Get().(*validator); ok {
		return v, nil
	}
	g, err := p.compile()
	if err != nil {
		return nil, err
	}
	return newValidator(g), nil
}

func (p *validatorPool) put(v *validator) {
	v.frames, v.stopped = nil, nil // they point into the document
	if v == p.first {
		p.firstBusy.Store(false)
	} else {
		p.others.Put(v)
	}
}

// validate has the library check a value against n, at the expense of b.
func (b *budget) validate(n *node, value any) *violation {
	if n.pool == nil { // a boolean that the library has no schema for
		if n.isFalse() {
			return violationf(noValueAllowed)
		}
		return nil
	}
	n.pool.slots <- struct{}{}
	defer func() { <-n.pool.slots }()
	v, err := n.pool.get()
	if err != nil {
		return violationf("compile the schema: %v", err)
	}
	defer n.pool.put(v)
	v.budget, v.frames = budget{steps: b.steps}, make([]frame, 1, 8)
	err = v.nodes[n.index].source.Validate(value)
	if v.stopped == nil {
		if b.steps = v.steps; err == nil || b.exhausted() {
			return nil
		}
	}
	return cmp.Or(v.stopped, v.top().causes[mandatory]).withIndexes(value)
}
