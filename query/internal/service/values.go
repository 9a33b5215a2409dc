package service

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/timetext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

var errEmpty = errors.New("it is empty; give it a value, or leave it out")

func checkOneOf(text string, allowed []string) error {
	if !slices.Contains(allowed, text) {
		return fmt.Errorf("%s is not one of %s", reads.Quote(text), strings.Join(allowed, ", "))
	}

	return nil
}

func checkLimit(limit int) error {
	if limit < 1 || limit > reads.MaxLimit {
		return invalidArgument("page size", "%d is not a number from 1 to %d", limit, reads.MaxLimit)
	}

	return nil
}

// isDigits reports whether a text consists of 1 to maxDigits decimal digits.
func isDigits(text string, maxDigits int) bool {
	return text != "" && len(text) <= maxDigits && strings.Trim(text, "0123456789") == ""
}

// parseInteger parses a whole number in the range of an int64, or of any protobuf type. It returns the number as it
// appears in JSON, without leading zeros.
func parseInteger(text string, isInt64 bool) (string, error) {
	const maxDigits = 20
	if !isDigits(strings.TrimPrefix(text, "-"), maxDigits) {
		return "", fmt.Errorf("%s is not a whole number", reads.Quote(text))
	}

	number, _ := new(big.Int).SetString(text, 10) // the syntax is checked above
	if isInt64 && !number.IsInt64() {
		return "", fmt.Errorf("%s is out of range", reads.Quote(text))
	}

	return number.String(), nil
}

func parseDecimal(text string) (string, error) {
	if !listing.IsDecimal(text) {
		return "", fmt.Errorf("%s is not a number such as -20.50", reads.Quote(text))
	}

	return text, nil
}

// parseDate also accepts a time at midnight in UTC, which is how a date from Go arrives.
func parseDate(text string) (string, error) {
	date := strings.TrimSuffix(text, "T00:00:00Z")
	if day, err := time.Parse(time.DateOnly, date); err != nil || day.Year() < 1 {
		return "", fmt.Errorf("%s is not a date such as 2026-01-31", reads.Quote(text))
	}

	return date, nil
}

func parseFloat(text string) (float64, error) {
	number, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(number) || math.IsInf(number, 0) {
		return 0, fmt.Errorf("%s is not a number", reads.Quote(text))
	}

	return number, nil
}

// parseAmount parses an amount of money, and returns it with two digits after the point.
func parseAmount(text string) (string, error) {
	const maxWholeDigits, maxFractionDigits = 12, 2
	whole, fraction, hasPoint := strings.Cut(text, ".")
	if !isDigits(whole, maxWholeDigits) || (hasPoint && !isDigits(fraction, maxFractionDigits)) {
		return "", fmt.Errorf("%s is not an amount such as 11.77, at most 12 digits before the point and 2 after it",
			reads.Quote(text))
	}

	fraction += strings.Repeat("0", maxFractionDigits-len(fraction))
	cents, _ := strconv.ParseInt(whole+fraction, 10, 64) // 14 digits always fit
	return readstore.Money{Cents: cents}.Amount(), nil
}

// parseTimeSpan returns the inclusive start and the exclusive end of a date or a time. The span of a date is the whole
// day. The span of a time is one microsecond, which is the precision of the read models.
func parseTimeSpan(text string) (start, end time.Time, err error) {
	first, last, err := timetext.Span(text)
	return first.Truncate(time.Microsecond), last.Truncate(time.Microsecond).Add(time.Microsecond), err
}
