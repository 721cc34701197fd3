package config

import (
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// Bytes is a size. Its text is a whole number, or a decimal with a binary unit: "1048576", "64KiB",
// "1.5GiB". "G", "Gi" and "GB" all mean GiB, and likewise for K, M and T. Case does not matter.
type Bytes int64

// units in the order in which String prefers them.
var units = []struct {
	name string
	size int64
}{
	{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10},
}

// String gives the shortest exact text: "64MiB", else plain bytes.
func (b Bytes) String() string {
	for _, u := range units {
		if b != 0 && int64(b)%u.size == 0 {
			return strconv.FormatInt(int64(b)/u.size, 10) + u.name
		}
	}
	return strconv.FormatInt(int64(b), 10)
}

// MarshalText is String, for YAML and JSON.
func (b Bytes) MarshalText() ([]byte, error) { return []byte(b.String()), nil }

// UnmarshalText parses what String writes and the shorter spellings.
func (b *Bytes) UnmarshalText(text []byte) error {
	s := strings.TrimSpace(string(text))
	digits := strings.TrimRight(s, "bBiIkKmMgGtT ")
	if !decimal.MatchString(digits) {
		return fmt.Errorf("%q is not a size: use a number with an optional unit, such as 64MiB or 1.5GiB", s)
	}
	size, ok := unitSize(strings.TrimSpace(s[len(digits):]))
	if !ok {
		return fmt.Errorf("%q has an unknown unit: use KiB, MiB, GiB or TiB", s)
	}
	if size == 1 && strings.Contains(digits, ".") {
		return fmt.Errorf("%q is not a whole number of bytes: remove the point, or add a unit such as GiB", s)
	}
	n, _ := new(big.Rat).SetString(digits) // exact, unlike a float64
	n.Mul(n, big.NewRat(size, 1))
	whole := new(big.Int).Quo(n.Num(), n.Denom())
	switch {
	case !whole.IsInt64():
		return fmt.Errorf("%q is too large", s)
	case whole.Sign() != n.Sign(): // 0 often selects a default
		return fmt.Errorf("%q is less than one byte", s)
	}
	*b = Bytes(whole.Int64())
	return nil
}

var decimal = regexp.MustCompile(`^\+?\d{0,40}\.?\d{1,40}$`)

func unitSize(unit string) (int64, bool) {
	unit = strings.ToLower(unit)
	if unit == "" || unit == "b" {
		return 1, true
	}
	for _, u := range units {
		letter := strings.ToLower(u.name[:1])
		if unit == letter || unit == letter+"b" || unit == letter+"i" || unit == letter+"ib" {
			return u.size, true
		}
	}
	return 0, false
}
