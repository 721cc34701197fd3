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

// exactDigits are as many as a double keeps apart.
const exactDigits = 15

func (f significantDigits) in(b []byte) bool {
	for at := 0; ; at++ {
		i := bytes.IndexByte(b[at:], '.')
		if i < 0 {
			return bigPower(b)
		}
		at += i
		before, after := digits(b[:at], -1), digits(b[at+1:], 1)
		if before+after > exactDigits || f.parted(b[at-before:at], b[at+1:at+1+after]) {
			return true
		}
	}
}

// parted tells whether the digits go on after a point.
func (f significantDigits) parted(before, after []byte) bool {
	for n := max(1, len(f)-len(after)); n <= min(len(before), len(f)-1); n++ {
		if string(before[len(before)-n:]) == string(f[:n]) && string(after[:len(f)-n]) == string(f[n:]) {
			return true
		}
	}
	return false
}

// digits counts those that b begins with, or, with step -1, ends with; no more than
// one has to know.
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

// bigPower tells whether b has a number with more than exactDigits before its
// exponent, and no point. Eight bytes at a time are enough to meet it.
func bigPower(b []byte) bool {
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
