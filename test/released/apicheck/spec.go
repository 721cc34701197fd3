package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/oasdiff/oasdiff/checker"
	"github.com/oasdiff/oasdiff/diff"
	"github.com/oasdiff/oasdiff/load"
)

// specChanges lists the incompatible changes between two OpenAPI files.
func specChanges(released, current string) ([]string, error) {
	var specs [2]*load.SpecInfo
	for i, file := range []string{released, current} {
		spec, err := load.NewSpecInfo(openapi3.NewLoader(), load.NewSource(file), load.WithFlattenParams())
		if err != nil {
			return nil, err
		}
		specs[i] = spec
	}
	d, err := diff.GetFromSpecInfo(diff.NewConfig(), specs[0], specs[1])
	if err != nil {
		return nil, fmt.Errorf("compare %s with %s: %w", released, current, err)
	}
	var changes []string
	english := checker.NewDefaultLocalizer()
	for _, c := range checker.CheckBackwardCompatibilityUntilLevel(checker.NewConfig(checker.GetAllChecks()), d, checker.INFO) {
		if breaksClients(c) {
			where := strings.TrimSpace(specFile + " " + c.GetOperation() + " " + c.GetPath())
			changes = append(changes, where+": "+c.GetUncolorizedText(english))
		}
	}
	slices.Sort(changes)
	return slices.Compact(changes), nil
}

// alsoBreaking are changes that oasdiff only notes. Clients depend on optional fields,
// error codes and defaults, and generated clients on names.
var alsoBreaking = []string{
	checker.APIComponentsSecurityRemovedId,
	checker.APIOperationIdRemovedId,
	checker.APISchemasRemovedId,
	checker.APITagRemovedId,
	checker.OptionalResponseHeaderRemovedId,
	checker.RequestParameterDefaultValueChangedId,
	checker.RequestParameterDefaultValueRemovedId,
	checker.RequestPropertyDefaultValueChangedId,
	checker.RequestPropertyDefaultValueRemovedId,
	checker.ResponseNonSuccessStatusRemovedId,
	checker.ResponseOptionalPropertyRemovedId,
	checker.ResponsePropertyEnumValueRemovedId,
}

func breaksClients(c checker.Change) bool {
	id := c.GetId()
	if id == checker.ResponsePropertyEnumValueAddedId {
		// New features need new error codes, and clients fall back to the status.
		property := fmt.Sprint(c.GetArgs()[1])
		return property != "code" && !strings.HasSuffix(property, "error/code")
	}
	return c.GetLevel() >= checker.WARN || slices.Contains(alsoBreaking, id) || strings.HasSuffix(id, "-removed-with-deprecation")
}
