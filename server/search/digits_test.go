package search

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"cel.dev/cel-go/common/types"

	"github.com/chroniklog/chronik/test/long"
)

// However a number is spelled, the prefilter finds it for the integer that it equals.
func TestSignificantDigitsFindEverySpelling(t *testing.T) {
	c := rand.New(rand.NewPCG(1, 2))
	near, found := 0, 0
	count := long.Size(20_000, 300_000)
	for range count {
		n := c.Int64N(9_000_000_000_000_000_000) >> c.IntN(63)
		if n == 0 {
			continue
		}
		written := writeNumber(c, n)
		value := number(written)
		equal := value.Equal(types.Int(n)) == types.True
		if equal {
			near++
		}
		f, document := significantDigitsOf(n), []byte(`{"id":`+written+`}`)
		has := strings.Contains(string(document), string(f)) || f.in(document)
		if has {
			found++
		}
		if equal && !has {
			t.Fatalf("%s equals %d, but is not found", written, n)
		}
	}
	if near < count/3 || found == count {
		t.Errorf("%d equal ones, %d found: this says nothing", near, found)
	}
}

// writeNumber writes n, or something very near to it, in any way that JSON has.
func writeNumber(c *rand.Rand, n int64) string {
	digits, power := strconv.FormatInt(n, 10), 0
	switch c.IntN(4) {
	case 0:
		digits += strings.Repeat("0", c.IntN(20))
		power = len(strconv.FormatInt(n, 10)) - len(digits)
	case 1:
		nines := c.IntN(24)
		digits = strconv.FormatInt(n-1, 10) + strings.Repeat("9", nines)
		power = -nines
	case 2:
		zeros := c.IntN(24)
		digits += strings.Repeat("0", zeros) + "1"
		power = -zeros - 1
	}
	if c.IntN(2) == 0 {
		if point := 1 + c.IntN(len(digits)); point < len(digits) && (digits[0] != '0' || point == 1) {
			power += len(digits) - point
			digits = digits[:point] + "." + digits[point:]
		}
	} else if zeros := c.IntN(4); zeros > 0 {
		power += len(digits) + zeros
		digits = "0." + strings.Repeat("0", zeros) + digits
	}
	if power == 0 && c.IntN(2) == 0 {
		return digits
	}
	return fmt.Sprintf("%s%s%d", digits, []string{"e", "E"}[c.IntN(2)], power)
}
