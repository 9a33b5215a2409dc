package config

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Size is a number of bytes. Its text form may have the unit KiB, MiB or GiB.
type Size int64

// units are the units of a Size, largest first.
var units = []struct {
	name string
	size int64
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}}

// ParseSize parses a size such as "512KiB", or a number of bytes.
func ParseSize(s string) (Size, error) {
	number, unit := s, int64(1)
	for _, u := range units {
		if n, ok := strings.CutSuffix(s, u.name); ok {
			number, unit = strings.TrimSpace(n), u.size
			break
		}
	}

	n, err := strconv.ParseInt(number, 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/unit {
		return 0, fmt.Errorf("must be a size such as 512KiB, 4MiB or 1GiB")
	}

	return Size(n * unit), nil
}

// String returns the shortest exact text form.
func (s Size) String() string {
	for _, u := range units {
		if s != 0 && int64(s)%u.size == 0 {
			return strconv.FormatInt(int64(s)/u.size, 10) + u.name
		}
	}

	return strconv.FormatInt(int64(s), 10)
}

// parse parses a value of the setting's type and checks its bounds. Its errors describe a valid value, and never quote
// the given value, which may be a secret.
func (s *Setting) parse(raw string) (reflect.Value, error) {
	value := reflect.New(s.typ).Elem()
	switch target := value.Addr().Interface().(type) {
	case *string:
		*target = raw
		return value, s.checkText(raw)
	case *[]string:
		for part := range strings.SplitSeq(raw, ",") {
			part = strings.TrimSpace(part)
			if part == "" {
				continue
			}

			if err := s.checkText(part); err != nil {
				return value, err
			}
			if !slices.Contains(*target, part) {
				*target = append(*target, part)
			}
		}

		return value, nil
	case *map[string]int:
		counts, err := s.parseCounts(raw)
		*target = counts
		return value, err
	case *bool, **bool: // a pointer lets a program choose false where the default is true
		b, err := strconv.ParseBool(raw)
		if err != nil {
			return value, fmt.Errorf("must be true or false")
		}
		if value.Kind() == reflect.Pointer {
			return reflect.ValueOf(&b), nil
		}

		return reflect.ValueOf(b), nil
	case *int:
		n, err := strconv.Atoi(raw)
		if err != nil {
			return value, fmt.Errorf("must be a whole number%s", s.Bounds())
		}

		*target = n
		return value, s.checkBounds(int64(n), parseInt)
	case *time.Duration:
		d, err := time.ParseDuration(raw)
		if err != nil {
			return value, fmt.Errorf("must be a duration such as 500ms, 10s or 24h%s", s.Bounds())
		}

		*target = d
		return value, s.checkBounds(int64(d), func(b string) (int64, error) {
			d, err := time.ParseDuration(b)
			return int64(d), err
		})
	case *Size:
		n, err := ParseSize(raw)
		if err != nil {
			return value, err
		}

		*target = n
		return value, s.checkBounds(int64(n), func(b string) (int64, error) {
			n, err := ParseSize(b)
			return int64(n), err
		})
	}

	panic(fmt.Sprintf("config: no parser for %s of %s", s.typ, s.Key))
}

// checkText checks a text against the setting's allowed values and format. The empty text is always valid.
func (s *Setting) checkText(text string) error {
	if text == "" {
		return nil
	}

	if s.OneOf != nil && !slices.Contains(s.OneOf, text) {
		hint := ""
		if near := Nearest(text, s.OneOf); near != "" {
			hint = fmt.Sprintf(" (did you mean %s?)", near)
		}

		return fmt.Errorf("must be one of %s%s", strings.Join(s.OneOf, ", "), hint)
	}

	if s.Format != "" {
		return formats[s.Format](text)
	}

	return nil
}

// checkBounds checks value against the setting's bounds. parse converts a bound to the unit of value.
func (s *Setting) checkBounds(value int64, parse func(string) (int64, error)) error {
	if s.Min != "" {
		if lower, err := parse(s.Min); err != nil || value < lower {
			return fmt.Errorf("must be%s", s.Bounds())
		}
	}

	if s.Max != "" {
		if upper, err := parse(s.Max); err != nil || value > upper {
			return fmt.Errorf("must be%s", s.Bounds())
		}
	}

	return nil
}

// Bounds describes the allowed range, with a leading space for use in a sentence. It returns " from 1 to 8", " at least
// 1", " at most 8" or "".
func (s *Setting) Bounds() string {
	switch {
	case s.Min != "" && s.Max != "":
		return fmt.Sprintf(" from %s to %s", s.Min, s.Max)
	case s.Min != "":
		return " at least " + s.Min
	case s.Max != "":
		return " at most " + s.Max
	}

	return ""
}
