package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/chroniklog/chronik/server/internal/base/duration"
)

// Typed has a kong parser read numbers, durations and lists as people write them: 010
// is ten, not eight, 7d is a week, INFO is info, and "a, b," is a list of two.
func Typed() kong.Option {
	return kong.OptionFunc(func(k *kong.Kong) error {
		options := []kong.Option{
			kong.TypeMapper(reflect.TypeFor[time.Duration](), kong.MapperFunc(decodeSpan)), kong.PostBuild(cleanLists), kong.PostBuild(cleanWords),
		}
		for kind, bits := range map[reflect.Kind]int{
			reflect.Int: strconv.IntSize, reflect.Int8: 8, reflect.Int16: 16, reflect.Int32: 32, reflect.Int64: 64,
		} {
			options = append(options, kong.KindMapper(kind, decodeInt(bits)))
		}
		for _, o := range options {
			if err := o.Apply(k); err != nil {
				return err
			}
		}
		return nil
	})
}

func decodeInt(bits int) kong.MapperFunc {
	return func(ctx *kong.DecodeContext, target reflect.Value) error {
		var text string
		if err := ctx.Scan.PopValueInto("number", &text); err != nil {
			return err
		}
		text = strings.TrimSpace(text)
		base := 0 // 0x10 and 1_000 are numbers, too
		if strings.Trim(strings.TrimLeft(text, "+-"), "0123456789") == "" {
			base = 10
		}
		n, err := strconv.ParseInt(text, base, bits)
		if err != nil {
			return fmt.Errorf("%q is not a %d-bit integer", text, bits)
		}
		target.SetInt(n)
		return nil
	}
}

func decodeSpan(ctx *kong.DecodeContext, target reflect.Value) error {
	var text string
	if err := ctx.Scan.PopValueInto("duration", &text); err != nil {
		return err
	}
	d, err := ParseSpan(text)
	if err != nil {
		return err
	}
	target.SetInt(int64(d))
	return nil
}

// ParseSpan reads a duration that may begin with weeks and days: 90s, 1h30m,
// 7d, 1w2d12h. A number without a unit is rejected, except for 0.
func ParseSpan(text string) (time.Duration, error) {
	unsigned, negative := strings.CutPrefix(strings.TrimSpace(text), "-")
	d, err := duration.Parse(unsigned)
	if err != nil {
		return 0, fmt.Errorf("%q is not a duration: use a number with a unit, such as 90s, 12h or 7d", text)
	}
	if negative {
		d = -d
	}
	return d, nil
}

// AfterApply gives a ~ at the start of the data directory's name its meaning:
// no shell does it in --data-dir=~/chronik, in a variable or in the file.
// It also reduces URLs in AllowedHosts to their hosts.
func (c *Config) AfterApply() error {
	c.DataDir = atHome(c.DataDir)
	for i, entry := range c.AllowedHosts {
		c.AllowedHosts[i] = hostOf(entry)
	}
	return nil
}

// atHome leaves a directory alone that is really called so: there may be data
// in it.
func atHome(dir string) string {
	rest, ok := strings.CutPrefix(dir, "~")
	if !ok || rest != "" && !os.IsPathSeparator(rest[0]) {
		return dir
	}
	if _, err := os.Lstat(dir); err == nil {
		return dir
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return dir
	}
	return filepath.Join(home, rest)
}
