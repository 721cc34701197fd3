package search

import (
	"bytes"
	"encoding/binary"
	"strconv"
	"strings"
)

// significantDigits are the digits of an integer without trailing zeros. Method in finds
// spellings of the integer that do not have these digits in a row.
//
// What equals 4711 may be 4711.0, 47110e-1 or 4.711e3: all have the digits, some a
// point between them. A number of more than 15 digits may have others, as
// 4710.9999999999999999, if it has to be rounded to a double. A whole one without an
// exponent is read as it is, whatever its length.
type significantDigits string

// significantDigitsOf returns "" for 0, which can be spelled with any digits, as in 1e-999.
func significantDigitsOf(n int64) significantDigits {
	return significantDigits(strings.TrimRight(strings.TrimPrefix(strconv.FormatInt(n, 10), "-"), "0"))
}

// exactDigits is the number of decimal digits that a float64 always preserves.
const exactDigits = 15

func (d significantDigits) in(b []byte) bool {
	for at := 0; ; at++ {
		i := bytes.IndexByte(b[at:], '.')
		if i < 0 {
			return hasLongMantissa(b)
		}
		at += i
		before, after := digits(b[:at], -1), digits(b[at+1:], 1)
		if before+after > exactDigits || d.splitByPoint(b[at-before:at], b[at+1:at+1+after]) {
			return true
		}
	}
}

// splitByPoint reports whether the digits begin before a decimal point and continue after it.
func (d significantDigits) splitByPoint(before, after []byte) bool {
	for n := max(1, len(d)-len(after)); n <= min(len(before), len(d)-1); n++ {
		if string(before[len(before)-n:]) == string(d[:n]) && string(after[:len(d)-n]) == string(d[n:]) {
			return true
		}
	}
	return false
}

// digits counts the leading digits of b or, with step -1, the trailing ones. It stops a little past exactDigits.
func digits(b []byte, step int) (n int) {
	i := 0
	if step < 0 {
		i = len(b) - 1
	}
	for n <= exactDigits+4 && 0 <= i && i < len(b) && '0' <= b[i] && b[i] <= '9' {
		i += step
		n++
	}
	return n
}

// hasLongMantissa reports whether b has a number with more than exactDigits before its exponent,
// and no point. Such a number always contains an aligned run of eight digits.
func hasLongMantissa(b []byte) bool {
	for i := 0; i+8 <= len(b); i += 8 {
		if eight := binary.LittleEndian.Uint64(b[i:]); eight&0xf0f0f0f0f0f0f0f0 != 0x3030303030303030 {
			continue
		}
		end := i + 8
		for end < len(b) && '0' <= b[end] && b[end] <= '9' {
			end++
		}
		if end < len(b) && b[end]|0x20 == 'e' && digits(b[:end], -1) > exactDigits {
			return true
		}
		i = end &^ 7
	}
	return false
}
