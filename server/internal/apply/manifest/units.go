package manifest

import (
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/config"
)

// maxMillis is the longest time.Duration.
const maxMillis = math.MaxInt64 / int64(time.Millisecond)

// ConfigValue converts a topic config such as 7d or 1GiB to the number that nodes expect. It returns
// any other value unchanged.
func ConfigValue(name, value string) string {
	if _, err := strconv.ParseInt(value, 10, 64); err == nil {
		return value
	}
	switch {
	case strings.HasSuffix(name, ".ms"):
		if d, err := config.ParseSpan(value); err == nil && d >= 0 && d%time.Millisecond == 0 {
			return strconv.FormatInt(d.Milliseconds(), 10)
		}
	case strings.HasSuffix(name, ".bytes"):
		var size config.Bytes
		if size.UnmarshalText([]byte(value)) == nil {
			return strconv.FormatInt(int64(size), 10)
		}
	}
	return value
}

// configText is the inverse of ConfigValue.
func configText(name, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	text := value
	switch {
	case err != nil || n <= 0:
	case strings.HasSuffix(name, ".ms"):
		text = DurationText(n)
	case strings.HasSuffix(name, ".bytes"):
		text = config.Bytes(n).String()
	}
	if ConfigValue(name, text) != value {
		return value
	}
	return text
}

// DurationText writes milliseconds in the largest unit that divides them.
func DurationText(ms int64) string {
	for _, unit := range []struct {
		symbol string
		ms     int64
	}{{"d", 86_400_000}, {"h", 3_600_000}, {"m", 60_000}, {"s", 1000}} {
		if ms > 0 && ms%unit.ms == 0 {
			return strconv.FormatInt(ms/unit.ms, 10) + unit.symbol
		}
	}
	return strconv.FormatInt(ms, 10)
}

// otherInteger matches 1_000, and 6.048e+08 as templates print large numbers. It excludes 1.000, which may be a thousand.
var otherInteger = regexp.MustCompile(`^(\d{1,3}(_\d{3}){1,6}|\d{1,19}(\.\d{1,19})?[eE]\+?\d{1,2})$`)

// number returns an integer in plain digits, and any other text unchanged.
func number(text string) string {
	if !otherInteger.MatchString(text) {
		return text
	}
	if n, ok := new(big.Rat).SetString(strings.ReplaceAll(text, "_", "")); ok && n.IsInt() {
		return n.Num().String()
	}
	return text
}
