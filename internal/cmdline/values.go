package cmdline

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/cqrsflow/cqrsflow/internal/base/timetext"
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

// Times returns the parser option for flags of the type time.Time. They accept an RFC 3339 time or a date. A flag gets
// the start of that day, or its end if the flag is an inclusive upper limit with the tag type:"until".
func Times() kong.Option {
	return kong.OptionFunc(func(parser *kong.Kong) error {
		return errors.Join(
			kong.TypeMapper(reflect.TypeFor[time.Time](), timeMapper(timetext.Start)).Apply(parser),
			kong.NamedMapper("until", timeMapper(timetext.End)).Apply(parser))
	})
}

func timeMapper(parse func(text string) (time.Time, error)) kong.MapperFunc {
	return func(ctx *kong.DecodeContext, target reflect.Value) error {
		var text string
		if err := ctx.Scan.PopValueInto("time", &text); err != nil {
			return err
		}

		t, err := parse(text)
		target.Set(reflect.ValueOf(t))
		return err
	}
}
