package jsonschema

import (
	"cmp"
	"slices"
	"strconv"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

const noValueAllowed = "the schema allows no value here"

// A frame has the most useful violations of the subschemas of a schema that is being applied.
type frame struct {
	guard   *guard // nil for the caller
	isArray bool
	depth   int                // of the value
	causes  [probed]*violation // by role
}

func (f *frame) record(sub *node, cause *violation) {
	r := mandatory
	if f.guard != nil {
		r = f.guard.roles[sub]
	}
	switch r {
	case mandatory:
		f.causes[r] = earlier(f.causes[r], cause)
	case inAnyOf, inOneOf:
		f.causes[r] = closer(f.causes[r], cause, f.depth)
	}
}

// explain turns the library's error for the current frame into one violation.
func (g *guard) explain(err *lib.ValidationError, location []string, value any) *violation {
	var found *violation
	switch k := err.ErrorKind.(type) {
	case *kind.Group, *kind.AllOf, *kind.Reference:
		for _, cause := range err.Causes {
			found = earlier(found, g.explain(cause, location, value))
		}
	case nil: // a guard has recorded it, or it is inside "not" or "if"
		found = g.top().causes[mandatory]
	case *kind.AnyOf:
		found = g.top().causes[inAnyOf]
	case *kind.OneOf:
		if found = g.top().causes[inOneOf]; k.Subschemas != nil {
			return violationf("the value matches alternatives %d and %d of oneOf, and must match only one",
				k.Subschemas[0], k.Subschemas[1]).at(location)
		}
	case *kind.Type:
		return wrongType(g.node.types, value).at(location)
	case *kind.AdditionalItems:
		return violationf(noValueAllowed).inField(strconv.Itoa(len(g.node.prefixItems))).at(location)
	}
	if found != nil {
		return found
	}
	g.spend(len(location) / 8)
	return libraryViolation(err.ErrorKind).at(location)
}

// earlier picks a violation by its path, whatever order the library visits properties in.
func earlier(a, b *violation) *violation {
	if a == nil || a == b {
		return b
	}
	for i := 1; i <= min(len(a.path), len(b.path)); i++ {
		if x, y := a.path[len(a.path)-i].name, b.path[len(b.path)-i].name; x < y {
			return a
		} else if x > y {
			return b
		}
	}
	if cmp.Or(len(a.path)-len(b.path), cmp.Compare(a.format, b.format)) <= 0 {
		return a
	}
	return b
}

// closer returns the violation of the alternative that the value was more likely meant for.
// If both expect a type, or both a value, at the same path, it lists what either accepts.
func closer(a, b *violation, depth int) *violation {
	switch {
	case a == nil || b.progress(depth) > a.progress(depth):
		return b
	case !slices.Equal(a.path, b.path):
	case a.types != 0 && b.types != 0:
		a.types |= b.types
		a.args[0] = a.types
	case a.values != nil && len(a.values) <= maxListedValues:
		for _, value := range b.values[:min(len(b.values), maxListedValues+1)] {
			if isContainer(value) || !slices.Contains(a.values, value) {
				a.values = append(slices.Clip(a.values), value)
			}
		}
		a.args[0] = choices(a.values)
	}
	return a
}

// progress ranks how far an alternative matched. A wrong type or a wrong tag suggests that another one was meant.
func (v *violation) progress(base int) int {
	switch depth := len(v.path) - base; {
	case depth == 0 && v.types != 0:
		return 0
	case depth <= 1 && v.tag:
		return 1
	default:
		return 2 + depth
	}
}
