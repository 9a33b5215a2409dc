// Package money does exact arithmetic on amounts of one currency, in cents. It has no list of currencies: every amount
// has two decimals.
package money

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"strconv"
	"strings"

	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// Errors of parsing and arithmetic.
var (
	// ErrTooLarge means that the result does not fit into 63 bits of cents (92,233,720,368,547,758.07).
	ErrTooLarge = errors.New("amount too large")
	// ErrCurrency means that the amounts have different currencies.
	ErrCurrency = errors.New("different currencies")
	// ErrSyntax means that the text is not an amount.
	ErrSyntax = errors.New("not an amount such as 11.77")
)

// Amount is an amount of money, never negative. The zero Amount is zero in no currency.
type Amount struct {
	Cents    int64
	Currency string
}

// Of converts a message. Its error is ErrSyntax or ErrTooLarge.
func Of(m *typev1.Money) (Amount, error) {
	cents, err := Parse(m.GetAmount())
	return Amount{Cents: cents, Currency: m.GetCurrency()}, err
}

// Proto returns the amount as a message, always with two decimals.
func (a Amount) Proto() *typev1.Money {
	return &typev1.Money{Amount: Format(a.Cents), Currency: a.Currency}
}

// String returns the amount for people to read, such as "11.77 USD".
func (a Amount) String() string { return Format(a.Cents) + " " + a.Currency }

// Add returns the sum. Its error is ErrCurrency or ErrTooLarge.
func (a Amount) Add(b Amount) (Amount, error) {
	if a.Currency != b.Currency {
		return Amount{}, fmt.Errorf("%w: %s and %s", ErrCurrency, a.Currency, b.Currency)
	}
	if a.Cents > math.MaxInt64-b.Cents {
		return Amount{}, fmt.Errorf("%w: %s plus %s", ErrTooLarge, a, b)
	}

	return Amount{Cents: a.Cents + b.Cents, Currency: a.Currency}, nil
}

// Times multiplies the amount by n, which must not be negative. Its error is ErrTooLarge.
func (a Amount) Times(n int64) (Amount, error) {
	high, low := bits.Mul64(uint64(a.Cents), uint64(n))
	if high != 0 || low > math.MaxInt64 {
		return Amount{}, fmt.Errorf("%w: %d times %s", ErrTooLarge, n, a)
	}

	return Amount{Cents: int64(low), Currency: a.Currency}, nil
}

// Parse parses "11.77", "11.7" or "11" into cents: decimal digits, optionally followed by a point and one or two more.
// Its error is ErrSyntax or ErrTooLarge.
func Parse(text string) (int64, error) {
	whole, fraction, hasPoint := strings.Cut(text, ".")
	validFraction := !hasPoint || (isDigits(fraction) && len(fraction) <= 2)
	if !isDigits(whole) || !validFraction {
		return 0, fmt.Errorf("%w: %.40q", ErrSyntax, text)
	}

	for len(fraction) < 2 {
		fraction += "0"
	}

	cents, err := strconv.ParseInt(whole+fraction, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: %.40s", ErrTooLarge, text)
	}

	return cents, nil
}

func isDigits(s string) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}

	return s != ""
}

// Format formats cents with two decimals, such as "11.77".
func Format(cents int64) string {
	b := make([]byte, 0, 24)
	magnitude := uint64(cents)
	if cents < 0 {
		b = append(b, '-')
		magnitude = -magnitude
	}

	b = strconv.AppendUint(b, magnitude/100, 10)
	b = append(b, '.')
	fraction := magnitude % 100
	if fraction < 10 {
		b = append(b, '0')
	}

	b = strconv.AppendUint(b, fraction, 10)
	return string(b)
}
