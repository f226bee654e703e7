package authz

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"strconv"
	"strings"
)

const maxSafeInteger = 1<<53 - 1

var errMalformed = errors.New("the arguments are not valid JSON")

// splitJSON returns the elements of an array, or the alternating names and values of an object. It
// does not look inside them, so a large value that no policy reads costs only a search for its end.
func splitJSON(text []byte) (items [][]byte, err error) {
	depth, start := 0, 1
	for i := 0; i < len(text); i++ {
		switch c := text[i]; c {
		case '"':
			if i = endOfString(text, i); i < 0 {
				return nil, errMalformed
			}
		case '{', '[':
			depth++
		case '}', ']', ',', ':':
			closes := c == '}' || c == ']'
			if depth == 1 {
				if item := bytes.TrimSpace(text[start:i]); len(item) > 0 {
					items, start = append(items, item), i+1
				} else if !closes || len(items) > 0 {
					return nil, errMalformed
				}
			}
			if closes {
				if depth--; depth == 0 && i == len(text)-1 {
					return items, nil
				} else if depth <= 0 {
					return nil, errMalformed
				}
			}
		}
	}
	return nil, errMalformed
}

// endOfString returns the index of the quote that closes the string at start, or -1.
func endOfString(text []byte, start int) int {
	for i := start; ; {
		n := bytes.IndexByte(text[i+1:], '"')
		if n < 0 {
			return -1
		}
		i += 1 + n
		backslashes := 0
		for text[i-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return i
		}
	}
}

func jsonString(text []byte) (s string, ok bool) {
	if len(text) < 2 || text[0] != '"' || text[len(text)-1] != '"' {
		return "", false
	}
	if bytes.IndexByte(text, '\\') < 0 {
		return string(text[1 : len(text)-1]), true
	}
	err := json.Unmarshal(text, &s)
	return s, err == nil
}

func isJSONNumber(text []byte) bool {
	return len(text) > 0 && (text[0] == '-' || '0' <= text[0] && text[0] <= '9')
}

// jsonNumber returns a number as policies see it, or the zero Value if that would be misleading:
// the number is out of range, or it is a fraction that floating point rounds to an integer.
func jsonNumber(text string) Value {
	if n, ok := ParseFixed(text, 0); ok && -maxSafeInteger <= n && n <= maxSafeInteger {
		return Long(n)
	}
	f, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil, f == math.Trunc(f) && math.Abs(f) <= maxSafeInteger:
		return Value{}
	case !strings.ContainsAny(text, ".eE"):
		return String(text) // a large integer keeps all its digits
	}
	shortest, err := json.Marshal(f) // as ECMAScript and RFC 8785 write it
	if err != nil {
		return Value{}
	}
	return String(string(shortest))
}

// ParseFixed returns a decimal number, written as in JSON, multiplied by 10^digits. It returns false
// unless the result is exact and fits an int64.
func ParseFixed(number string, digits int) (int64, bool) {
	if i := strings.IndexAny(number, "eE"); i >= 0 {
		exponent, err := strconv.ParseInt(number[i+1:], 10, 24)
		if err != nil {
			return 0, false
		}
		number, digits = number[:i], digits+int(exponent)
	}
	sign := ""
	if rest, ok := strings.CutPrefix(number, "-"); ok {
		sign, number = "-", rest
	}
	whole, fraction, hasPoint := strings.Cut(number, ".")
	all := whole + fraction
	if whole == "" || hasPoint && fraction == "" || strings.Trim(all, "0123456789") != "" {
		return 0, false
	}
	significant := strings.TrimRight(all, "0")
	if significant == "" {
		return 0, true
	}
	zeros := digits - len(fraction) + len(all) - len(significant)
	if zeros < 0 || zeros > 18 {
		return 0, false
	}
	n, err := strconv.ParseInt(sign+significant+strings.Repeat("0", zeros), 10, 64)
	if err != nil {
		return 0, false
	}
	return n, true
}
