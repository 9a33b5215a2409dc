package subcommand

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
)

// Fraction is a number that can also be given in percent: 0.05 or 5%.
type Fraction float64

// UnmarshalText implements encoding.TextUnmarshaler.
func (f *Fraction) UnmarshalText(text []byte) error {
	number, isPercent := strings.CutSuffix(string(text), "%")
	value, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil {
		return fmt.Errorf("%q is not a number such as 0.05 or 5%%", text)
	}
	if isPercent {
		value /= 100
	}

	*f = Fraction(value)
	return nil
}

// Times returns the parser option for flags of the type time.Time. They accept an RFC 3339 time or a date. A date
// without a time means midnight UTC.
func Times() kong.Option {
	return kong.TypeMapper(reflect.TypeFor[time.Time](),
		kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
			var text string
			if err := ctx.Scan.PopValueInto("time", &text); err != nil {
				return err
			}

			for _, layout := range []string{time.RFC3339, time.DateOnly} {
				// The zero time is rejected, because it means that the flag is not set.
				if t, err := time.Parse(layout, text); err == nil && !t.IsZero() {
					target.Set(reflect.ValueOf(t))
					return nil
				}
			}

			return fmt.Errorf("%q is not a time such as 2026-01-31T12:00:00Z, or a date such as 2026-01-31, after the "+
				"first moment of the year 1", text)
		}))
}
