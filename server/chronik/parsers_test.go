package main

import (
	"context"

	"github.com/alecthomas/kong"
)

// idleParsers holds the parsers that no command is using. Building a parser for each of the
// tests' command lines would take most of this package's time.
var idleParsers = make(chan *recycledParser, 32)

// runRecycling is like run, but takes its parsers from idleParsers.
func runRecycling(ctx context.Context, args []string, streams Streams) int {
	var parsers borrowedParsers
	defer parsers.release()
	return runWith(ctx, args, streams, parsers.get)
}

type recycledParser struct {
	*kong.Kong
	resets []func() // each restores one struct that parsing changes
}

func newRecycledParser() *recycledParser {
	cli := new(CLI)
	p := &recycledParser{Kong: newParser(cli, Streams{})}
	p.resets = append(p.resets, snapshot(cli), snapshot(p.Kong))
	_ = kong.Visit(p.Model, func(v kong.Visitable, next kong.Next) error { // it returns no error
		switch v := v.(type) {
		case *kong.Node:
			p.resets = append(p.resets, snapshot(v))
		case *kong.Flag:
			p.resets = append(p.resets, snapshot(v))
		case *kong.Value:
			p.resets = append(p.resets, snapshot(v))
		}
		return next(nil)
	})
	return p
}

// snapshot returns a function that gives *p its present value again.
func snapshot[T any](p *T) func() {
	saved := *p
	return func() { *p = saved }
}

// borrowedParsers are the parsers of one command line.
type borrowedParsers []*recycledParser

func (b *borrowedParsers) get(streams Streams) *kong.Kong {
	var p *recycledParser
	select {
	case p = <-idleParsers:
	default:
		p = newRecycledParser()
	}
	*b = append(*b, p)
	p.Stdout, p.Stderr = streams.Out, streams.Err
	return p.Kong
}

func (b *borrowedParsers) release() {
	for _, p := range *b {
		for _, reset := range p.resets {
			reset()
		}
		select {
		case idleParsers <- p:
		default:
		}
	}
}
