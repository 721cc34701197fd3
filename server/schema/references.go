package schema

import "slices"

// dependency is a schema that another one references, directly or not.
type dependency struct {
	name   string
	schema *Schema
}

// resolver collects dependencies, each after those that it needs.
type resolver struct {
	catalog *Catalog
	of      Type
	// chosen has the schema for each name. A direct reference wins over indirect ones with the same name.
	chosen map[string]*Schema
	height map[string]int // of the names that were visited; 0 while a name's references are
	list   []dependency
}

// resolve returns the references with Latest replaced by a number, and all dependencies.
// Deleted allows direct references to soft-deleted versions.
func resolve(c *Catalog, of Type, refs []Reference, deleted bool) ([]Reference, []dependency, error) {
	if len(refs) == 0 {
		return nil, nil, nil
	}
	r := resolver{catalog: c, of: of, chosen: map[string]*Schema{}, height: map[string]int{}}
	refs = slices.Clone(refs)
	for i, ref := range refs {
		v, s, err := r.find(ref, deleted && ref.Version != Latest)
		if err != nil {
			return nil, nil, err
		}
		if other := r.chosen[ref.Name]; other != nil && other != s {
			return nil, nil, InvalidSchema.Errorf("Two different references have the name %q.", ref.Name)
		}
		refs[i].Version, r.chosen[ref.Name] = v.Number, s
	}
	_, err := r.visit(refs)
	return refs, r.list, err
}

func (r *resolver) find(ref Reference, deleted bool) (Version, *Schema, error) {
	v, s, err := r.catalog.Version(ref.Subject, ref.Version, deleted)
	switch {
	case err != nil:
		err = InvalidSchema.Errorf("The reference %q needs version %d of subject '%s', which does not exist. Register it first.",
			ref.Name, ref.Version, ref.Subject)
	case s.Type != r.of:
		err = InvalidSchema.Errorf("The reference %q has the type %s, not %s.", ref.Name, s.Type, r.of)
	}
	return v, s, err
}

// visit returns the length of the longest chain of references.
func (r *resolver) visit(refs []Reference) (height int, err error) {
	for _, ref := range refs {
		if h, visited := r.height[ref.Name]; !visited {
			err = r.add(ref)
		} else if h == 0 {
			err = InvalidSchema.Errorf("The references form a cycle through %q.", ref.Name)
		}
		if err != nil {
			return 0, err
		}
		height = max(height, r.height[ref.Name])
	}
	if height > MaxReferenceDepth {
		return 0, TooLarge.Errorf("References are nested more than %d levels deep.", MaxReferenceDepth)
	}
	return height, nil
}

func (r *resolver) add(ref Reference) (err error) {
	if len(r.height) == MaxReferences {
		return TooLarge.Errorf("The schema has more than %d direct and indirect references.", MaxReferences)
	}
	s := r.chosen[ref.Name]
	if s == nil {
		if _, s, err = r.find(ref, true); err != nil {
			return err
		}
	}
	r.height[ref.Name] = 0
	below, err := r.visit(s.References)
	r.height[ref.Name] = below + 1
	r.list = append(r.list, dependency{ref.Name, s})
	return err
}
