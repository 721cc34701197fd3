package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// loadPlan is what one run of the generator does. It is the generator's command
// line.
type loadPlan struct {
	Address     string
	Connections int
	Rate        float64 // requests per second, open loop; 0 is closed loop
	Warmup      time.Duration
	Duration    time.Duration
	Path        string // "{}" stands for the request's number modulo Modulo
	Modulo      int
	Type        string
	// Authorization is the header's value; empty: there is none.
	Authorization string
	BodyFile      string // empty: the requests are GETs
	Redis         string // the stream of a Redis server that the records go to; empty: HTTP
	Idle          bool   // after the load, keep the connections until killed

	// StopAfter ends the load early after this many responses, unless it is 0.
	StopAfter int64
	// Verify, if set, decides whether the response to request i is correct. A closed loop then
	// also waits for its last responses, so that each request is verified and counted.
	Verify func(i int64, response []byte) bool
}

func (p loadPlan) args() []string {
	return []string{"load", "-address", p.Address, "-connections", strconv.Itoa(p.Connections),
		"-rate", fmt.Sprint(p.Rate), "-warmup", p.Warmup.String(), "-duration", p.Duration.String(), "-path", p.Path,
		"-modulo", strconv.Itoa(p.Modulo), "-type", p.Type, "-body", p.BodyFile, "-authorization", p.Authorization,
		"-redis", p.Redis}
}

// loadResult is what the generator prints; times are nanoseconds.
type loadResult struct {
	Requests int64
	Errors   int64
	First    string
	Seconds  float64
	P50, P99 int64
	P999     int64
	CPU      float64 // seconds that the generator itself took
}

func (r loadResult) rate() float64 { return float64(r.Requests) / r.Seconds }

func loadMain(args []string) error {
	var p loadPlan
	flags := flag.NewFlagSet("load", flag.ContinueOnError)
	flags.StringVar(&p.Address, "address", "", "HOST:PORT")
	flags.IntVar(&p.Connections, "connections", 64, "")
	flags.Float64Var(&p.Rate, "rate", 0, "")
	flags.DurationVar(&p.Warmup, "warmup", 0, "")
	flags.DurationVar(&p.Duration, "duration", time.Second, "")
	flags.StringVar(&p.Path, "path", "/", "")
	flags.IntVar(&p.Modulo, "modulo", 1, "")
	flags.StringVar(&p.Type, "type", "application/octet-stream", "")
	flags.StringVar(&p.BodyFile, "body", "", "")
	flags.StringVar(&p.Authorization, "authorization", "", "")
	flags.StringVar(&p.Redis, "redis", "", "")
	if err := flags.Parse(args); err != nil {
		return err
	}
	var body []byte
	if p.BodyFile != "" {
		var err error
		if body, err = os.ReadFile(p.BodyFile); err != nil {
			return err
		}
	}
	result, err := applyLoad(p, requestMaker(p, body))
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}

// requestMaker returns a function that appends request i. Everything that does
// not change is prepared.
func requestMaker(p loadPlan, body []byte) func(dst []byte, i int64) []byte {
	if p.Redis != "" {
		add := redisCommand("XADD", p.Redis, "*", "v", string(body))
		return func(dst []byte, _ int64) []byte { return append(dst, add...) }
	}
	before, after, numbered := strings.Cut(p.Path, "{}")
	head := "POST " + before
	if p.Authorization != "" {
		p.Type += "\r\nAuthorization: " + p.Authorization
	}
	tail := fmt.Sprintf("%s HTTP/1.1\r\nHost: %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		after, p.Address, p.Type, len(body), body)
	if body == nil {
		head, tail = "GET "+before, fmt.Sprintf("%s HTTP/1.1\r\nHost: %s\r\n\r\n", after, p.Address)
	}
	if !numbered {
		whole := head + tail
		return func(dst []byte, _ int64) []byte { return append(dst, whole...) }
	}
	modulo := int64(max(p.Modulo, 1))
	return func(dst []byte, i int64) []byte {
		dst = append(dst, head...)
		dst = strconv.AppendInt(dst, i%modulo, 10)
		return append(dst, tail...)
	}
}
