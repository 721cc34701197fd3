// Command tracedemo shows the trace of one record in Jaeger. It starts three nodes
// that export every span, writes a record through a node that is not the partition's
// leader, receives it as a webhook, and reads it from another node. It then prints the
// span trees and their Jaeger URLs.
//
//	make jaeger        starts Jaeger in the background
//	make trace-demo    starts Jaeger if needed, then runs this command
//
// The nodes use a temporary data directory, which is removed afterwards.
package main

import (
	"context"
	"flag"
	"fmt"

	"github.com/chroniklog/chronik/test/internal/proc"
)

func main() { proc.Main("tracedemo", run) }

func run(ctx context.Context) error {
	var d demo
	flag.StringVar(&d.binary, "chronik", "bin/chronik", "the binary to run")
	flag.StringVar(&d.jaeger, "jaeger", "http://127.0.0.1:16686", "where Jaeger answers")
	flag.StringVar(&d.otlp, "otlp", "http://127.0.0.1:4318", "where it takes spans (OTLP over HTTP)")
	flag.Parse()
	found, err := d.run(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("one record, produced through node %d; node %d leads its partition:\n\n%s\n  %s\n\n",
		found.front, found.leader, found.produced.tree(), d.page(found.produced))
	fmt.Printf("read from node %d; it links to the span that appended it:\n\n%s\n  %s\n",
		found.leader, found.consumed.tree(), d.page(found.consumed))
	return nil
}
