package table

import (
	"strconv"
	"strings"
)

// DecimalMark is the character between a number's whole part and its fraction.
type DecimalMark string

const (
	Point DecimalMark = "point" // 1,234.5
	Comma DecimalMark = "comma" // 1.234,5
)

const (
	maxNumberLength = 100
	maxExponent     = 100
)

// numberSymbols maps the other thousands separators to a space, and the typographic minus to ASCII.
var numberSymbols = strings.NewReplacer("\u00a0", " ", "\u202f", " ", "\u2009", " ", "'", " ", "’", " ", "−", "-")

// readings returns the value of text with a decimal point and with a decimal comma. A reading is
// empty if text is not a number in that convention.
func readings(text string) (point, comma string) {
	if len(text) > maxNumberLength {
		return "", ""
	}
	if isDigits(text) {
		plain := plainDecimal(text, len(text))
		return plain, plain
	}
	// Most amounts have one point that cannot separate thousands.
	if whole, fraction, _ := strings.Cut(text, "."); len(fraction) != 3 && isDigits(whole) && isDigits(fraction) {
		if len(whole) == 1 && !strings.HasSuffix(fraction, "0") {
			return text, ""
		}
		return plainDecimal(whole+fraction, len(whole)), ""
	}
	text = numberSymbols.Replace(text)
	return parseNumber(text, ".", ","), parseNumber(text, ",", ".")
}

// Decimal returns a number that a program wrote, such as 1.5e-3, in the form of Row.Number. It
// returns "" for other text.
func Decimal(text string) string {
	if point, _ := readings(text); !strings.Contains(text, ",") {
		return point
	}
	return ""
}

func parseNumber(text, mark, thousands string) string {
	text, negative := strings.CutPrefix(text, "-")
	if !negative {
		text = strings.TrimPrefix(text, "+")
	}
	exponent := 0
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		var err error
		exponent, err = strconv.Atoi(text[i+1:])
		if err != nil || exponent < -maxExponent || exponent > maxExponent || strings.Contains(text, thousands) {
			return ""
		}
		text = text[:i]
	}
	whole, fraction, _ := strings.Cut(text, mark)
	if strings.Contains(whole, " ") {
		thousands = " "
	}
	if groups := strings.Split(whole, thousands); len(groups) > 1 {
		if first := groups[0]; first == "" || len(first) > 3 || first[0] == '0' {
			return ""
		}
		for _, group := range groups[1:] {
			if len(group) != 3 {
				return ""
			}
		}
		whole = strings.Join(groups, "")
	}
	if !isDigits(whole + fraction) {
		return ""
	}
	plain := plainDecimal(whole+fraction, len(whole)+exponent)
	if negative && plain != "0" {
		return "-" + plain
	}
	return plain
}

// plainDecimal places a decimal point after the first n digits and drops redundant zeros.
func plainDecimal(digits string, n int) string {
	if n < 0 {
		digits, n = strings.Repeat("0", -n)+digits, 0
	}
	if n > len(digits) {
		digits += strings.Repeat("0", n-len(digits))
	}
	whole, fraction := strings.TrimLeft(digits[:n], "0"), strings.TrimRight(digits[n:], "0")
	if whole == "" {
		whole = "0"
	}
	if fraction == "" {
		return whole
	}
	return whole + "." + fraction
}

func isDigits(s string) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return s != ""
}
