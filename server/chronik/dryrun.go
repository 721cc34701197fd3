package main

import "fmt"

// DryRunFlag is embedded by the commands that change a resource.
type DryRunFlag struct {
	DryRun bool `name:"dry-run" help:"Check the change and print its warnings, but change nothing."`
}

// outcome returns the result to print for a change, such as "altered".
func (f DryRunFlag) outcome(result string) string {
	if f.DryRun {
		return fmt.Sprintf("would be %s (dry run)", result)
	}
	return result
}
