package main

import "context"

func (c *cloudBench) tailRows() []cloudRow { return nil }

func (c *cloudBench) runTails(context.Context, []cloudRow) error { return nil }
