package table

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxDigits limits the length of a number, and its exponent. Every float64 fits.
const maxDigits = 400

// number is an exact decimal number, and what its spelling shows.
type number struct {
	isNegative        bool
	integer, fraction string // digits

	shows       style // the decimal mark, if the spelling proves it
	ambiguous   style // for 1.234 and 1,234: the convention in which the mark is the decimal mark, as assumed here
	currency    rune
	hasExponent bool
	isRounded   bool // It is spelled like 1.23457E+11, as spreadsheets abbreviate numbers of twelve or more digits.
}

func (r *Row) number(c cell) (number, error) {
	n, ok := parseNumber(c.text)
	switch {
	case !ok:
		return n, errors.New("is not a number")
	case c.kind != '"': // JSON has only one way to write numbers.
		n.isRounded = false
		return n, nil
	}

	if n.currency != 0 {
		if e, err := r.file.evidenceOf(c.column); err != nil {
			return n, fmt.Errorf("has a currency, and its column cannot be read: %w", err)
		} else if e.currencies {
			return n, errors.New("is in a column with several currencies; put the currency into a column of its own")
		}
	}
	if n.ambiguous == 0 {
		return n, r.file.checkStated(n.shows, decimalMark)
	}

	mark, err := r.file.resolve(c.column, decimalMark, 0)
	if mark != n.ambiguous {
		n.integer, n.fraction = n.integer+n.fraction, ""
	}

	return n, err
}

func (r *Row) exactNumber(c cell) (number, error) {
	n, err := r.number(c)
	if err == nil && n.isRounded {
		err = errRounded
	}

	return n, err
}

// integer returns the sign and the digits of a whole number.
func (r *Row) integer(c cell) (string, error) {
	n, err := r.exactNumber(c)
	digits, isWhole := n.whole()
	switch {
	case err != nil:
		return "", err
	case !isWhole:
		return "", errors.New("is not a whole number")
	case n.currency != 0, len(n.fraction) > 1 && !n.hasExponent:
		return "", errors.New("looks like an amount of money, but must be a whole number; check the unit")
	default:
		return digits, nil
	}
}

func (n number) String() string {
	text := strings.TrimLeft(n.integer, "0")
	isZero := text == "" && strings.Trim(n.fraction, "0") == ""
	if text == "" {
		text = "0"
	}
	if n.fraction != "" {
		text += "." + n.fraction
	}
	if n.isNegative && !isZero {
		return "-" + text
	}

	return text
}

// whole returns the number without its fraction, and whether that is the same number.
func (n number) whole() (string, bool) {
	isWhole := strings.Trim(n.fraction, "0") == ""
	n.fraction = ""
	return n.String(), isWhole
}

// shifted multiplies the number by a power of ten.
func (n number) shifted(places int) number {
	digits, point := n.integer+n.fraction, len(n.integer)+places
	switch {
	case point < 0:
		n.integer, n.fraction = "", strings.Repeat("0", -point)+digits
	case point > len(digits):
		n.integer, n.fraction = digits+strings.Repeat("0", point-len(digits)), ""
	default:
		n.integer, n.fraction = digits[:point], digits[point:]
	}

	return n
}

func parseNumber(text string) (n number, ok bool) {
	if len(text) > maxDigits {
		return n, false
	}
	if isDigits(text) {
		return number{integer: text}, true
	}
	if text, ok = n.cutAffixes(text); !ok {
		return n, false
	}

	e := strings.IndexAny(text, "eE")
	if e < 0 {
		ok = n.parseDigits(text)
		return n, ok
	}

	exponent, err := strconv.Atoi(text[e+1:])
	if err != nil || exponent < -maxDigits || exponent > maxDigits || !n.parseDigits(text[:e]) {
		return n, false
	}

	n.hasExponent = true
	n.shows, n.ambiguous = n.shows|n.ambiguous, 0 // A mantissa has no thousands.
	n.isRounded = strings.HasPrefix(text[e:], "E+") && exponent >= 11 && exponent > len(n.fraction)
	return n.shifted(exponent), true
}

// cutAffixes removes one sign and one currency symbol from around the digits. Accountants write a negative number as
// (5) or 5-.
func (n *number) cutAffixes(text string) (digits string, ok bool) {
	isAffix := func(r rune) bool { return (r < '0' || r > '9') && r != '.' && r != ',' }
	rest := strings.TrimLeftFunc(text, isAffix)
	digits = strings.TrimRightFunc(rest, isAffix)

	signs := func(affix string) string {
		return strings.Map(func(r rune) rune {
			switch {
			case unicode.Is(unicode.Zs, r):
				return -1
			case n.currency == 0 && r != '¢' && unicode.Is(unicode.Sc, r):
				n.currency = r
				return -1
			case r == '−' || r == '–':
				return '-'
			default:
				return r
			}
		}, affix)
	}
	switch [2]string{signs(text[:len(text)-len(rest)]), signs(rest[len(digits):])} {
	case [2]string{"", ""}, [2]string{"+", ""}:
		return digits, true
	case [2]string{"-", ""}, [2]string{"", "-"}, [2]string{"(", ")"}:
		n.isNegative = true
		return digits, true
	default:
		return "", false
	}
}

// parseDigits reads digits with a decimal mark and thousands separators.
func (n *number) parseDigits(text string) bool {
	last := strings.LastIndexAny(text, ".,")
	if last < 0 {
		n.integer, _ = ungroup(text)
		return n.integer != ""
	}

	mark := decimalPoint
	if text[last] == ',' {
		mark = decimalComma
	}
	if strings.IndexByte(text, text[last]) < last { // Only a thousands separator can occur twice.
		n.integer, _ = ungroup(text)
		n.shows = decimalMark.both &^ mark
		return n.integer != ""
	}

	var isGrouped bool
	n.integer, isGrouped = ungroup(text[:last])
	n.fraction = text[last+1:]
	if !isGrouped && len(n.fraction) == 3 && isFirstGroup(n.integer) {
		n.ambiguous = mark
	} else {
		n.shows = mark
	}

	return isDigits(n.fraction) && (n.integer != "" || last == 0)
}

// ungroup returns the digits of 1234567, 1,234,567 or the Indian 12,34,567. It returns "" for any other text.
func ungroup(text string) (digits string, isGrouped bool) {
	first := leadingDigits(text)
	if len(first) == len(text) {
		return text, false
	}

	separator, _ := utf8.DecodeRuneInString(text[len(first):])
	if !isFirstGroup(first) || !strings.ContainsRune(".,'’ \u00a0\u202f\u2009", separator) {
		return "", false
	}

	groups := strings.Split(text, string(separator))
	isIndian := separator == ',' && len(first) <= 2 && len(groups[1]) == 2
	for i, group := range groups[1:] {
		size := 3
		if isIndian && i < len(groups)-2 {
			size = 2
		}
		if len(group) != size || !isDigits(group) {
			return "", false
		}
	}

	return strings.Join(groups, ""), true
}

func isFirstGroup(digits string) bool { return digits != "" && len(digits) <= 3 && digits[0] != '0' }

func isDigits(text string) bool { return text != "" && len(leadingDigits(text)) == len(text) }

func leadingDigits(text string) string {
	i := 0
	for i < len(text) && '0' <= text[i] && text[i] <= '9' {
		i++
	}

	return text[:i]
}
