// Package schedule has the names that the model test uses of package server/internal/schedule.
package schedule

import "github.com/chroniklog/chronik/server/internal/schedule"

// The types of node.Tuning's fields for schedules.
type (
	Mutation = schedule.Mutation
	Step     = string
)

// StepDue is the first step of a run.
const StepDue = "due"
