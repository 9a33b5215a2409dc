// Package cdnow imports the CDNOW purchase history, a real data set of customer-base analysis (P. Fader and B. Hardie,
// "Forecasting Repeat Sales at CDNOW: A Case Study", Interfaces 31, 2001). Each purchase becomes an order that is
// placed and paid on the date of the purchase.
//
// The n-th data line, counted from 1, becomes the order cdnow-<n>. The line number is the only key, because a customer
// can buy twice on the same day. Command IDs are derived from it, so a second import changes nothing.
package cdnow

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
)

// Purchase is one data line.
type Purchase struct {
	// N counts data lines from 1.
	N int
	// Customer is the customer's number as in the file, with leading zeros.
	Customer string
	// Date is the day of the purchase, 00:00 UTC.
	Date time.Time
	// Quantity is the number of CDs. Cents is their total price in US cents, which can be 0.
	Quantity int32
	Cents    int64
}

var header = []string{"customer_id", "date", "number_of_cds", "dollar_value"}

const (
	maxQuantity = 1_000_000       // limit of an order line
	maxDollars  = 12              // limit of a money amount, in digits
	maxCustomer = 32              // in digits
	maxLine     = 64 << 10        // in bytes
	maxFile     = 4 * bounded.MiB // after decompression; twice the size of the real data
	maxQuoted   = 40              // limit of the input that an error quotes, in bytes
)

// gzipMagic starts every gzip file.
var gzipMagic = []byte{0x1f, 0x8b}

// Parse reads a whole file, gzipped or plain, so that mistakes are found before anything is published. Its errors name
// the line, counted from 1 and including the header, and wrap event.ErrMalformed.
func Parse(r io.Reader) ([]Purchase, error) {
	buffered := bufio.NewReader(r)
	if magic, _ := buffered.Peek(len(gzipMagic)); bytes.Equal(magic, gzipMagic) {
		unzipped, err := gzip.NewReader(buffered)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", event.ErrMalformed, err)
		}
		defer func() { _ = unzipped.Close() }() // it only repeats an error that reading has returned
		buffered = bufio.NewReader(unzipped)
	}

	content, err := bounded.ReadAll(buffered, maxFile)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrMalformed, err)
	}

	lines := bufio.NewScanner(bytes.NewReader(content))
	lines.Buffer(nil, maxLine)
	var purchases []Purchase
	lineNumber := 0
	malformed := func(format string, args ...any) ([]Purchase, error) {
		return nil, fmt.Errorf("%w: line %d: "+format, append([]any{event.ErrMalformed, lineNumber}, args...)...)
	}
	for lines.Scan() {
		lineNumber++
		fields := strings.Fields(lines.Text())
		switch {
		case lineNumber == 1:
			if !slices.Equal(fields, header) {
				return malformed("the file must begin with the header %q", strings.Join(header, " "))
			}

			continue
		case len(fields) == 0:
			continue
		case len(fields) != len(header):
			return malformed("there are %d fields; there must be %d: %s",
				len(fields), len(header), strings.Join(header, ", "))
		}

		purchase, err := parseLine(fields)
		if err != nil {
			return malformed("%w", err)
		}

		purchase.N = len(purchases) + 1
		purchases = append(purchases, purchase)
	}

	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		lineNumber++
		return malformed("it has more than %d bytes", maxLine)
	}

	if lineNumber == 0 {
		return nil, fmt.Errorf("%w: the file is empty", event.ErrMalformed)
	}

	return purchases, nil
}

// parseLine parses the fields of a data line. It does not set N.
func parseLine(fields []string) (Purchase, error) {
	customer := fields[0]
	if len(customer) > maxCustomer || !isDigits(customer) {
		return Purchase{}, fmt.Errorf("customer_id %q must be 1 to %d digits, such as 00001",
			truncate(customer), maxCustomer)
	}

	date, err := time.Parse("20060102", fields[1])
	if err != nil || !isDigits(fields[1]) || date.Year() < 1 {
		return Purchase{}, fmt.Errorf("date %q must be a date such as 19970101", truncate(fields[1]))
	}

	quantity, err := strconv.ParseInt(fields[2], 10, 32)
	if err != nil || quantity < 1 || quantity > maxQuantity || !isDigits(fields[2]) {
		return Purchase{}, fmt.Errorf("number_of_cds %q must be a number from 1 to %d",
			truncate(fields[2]), maxQuantity)
	}

	price, err := parseCents(fields[3])
	if err != nil {
		return Purchase{}, err
	}

	return Purchase{Customer: customer, Date: date, Quantity: int32(quantity), Cents: price}, nil
}

// parseCents parses an amount in dollars with up to two decimals. It avoids floating-point numbers, which cannot
// represent cents exactly.
func parseCents(text string) (int64, error) {
	whole, fraction, hasPoint := strings.Cut(text, ".")
	validFraction := !hasPoint || (isDigits(fraction) && len(fraction) <= 2)
	if !isDigits(whole) || len(whole) > maxDollars || !validFraction {
		return 0, fmt.Errorf(
			"dollar_value %q must be an amount such as 11.77, not negative and with at most %d digits before "+
				"the point", truncate(text), maxDollars)
	}

	for len(fraction) < 2 {
		fraction += "0"
	}

	return strconv.ParseInt(whole+fraction, 10, 64)
}

func isDigits(s string) bool {
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}

	return s != ""
}

func truncate(s string) string {
	if len(s) > maxQuoted {
		return s[:maxQuoted] + "…"
	}

	return s
}
