package query

import (
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
)

// Option configures a typed read. If an option does not apply to the read, the read returns [event.ErrInvalid]. The
// zero value changes nothing.
type Option struct{ option }

type option = hidden.Value[readoptions.Option]

// After makes a read wait until the read model includes the positions. Pass the position from a command's result, or
// the position of the event that a subscriber is handling (e.Position()). Zero positions are ignored.
//
// If the read model has dead-lettered an event of the command at a position, the read fails with [ErrBehind]. So do
// reads of a stream's events and of its state, except with [AtVersion], if the history has dead-lettered any event of
// that stream. Lists and custom queries return their rows without the dead-lettered events of other commands.
func After(positions ...event.Position) Option {
	return repeatable("After", func(o *readoptions.Options) error {
		for _, position := range positions {
			if !position.IsZero() {
				o.After = append(o.After, position)
			}
		}

		return nil
	})
}

// AtVersion makes Reader.State return the state at a version. The first version is 1.
func AtVersion(version event.Version) Option {
	return single("AtVersion", func(o *readoptions.Options) error {
		if version < 1 {
			return invalidOption("query.AtVersion needs a version of at least 1, not %d", version)
		}

		o.AtVersion = version
		return nil
	})
}

// RecordedAt makes Reader.State return the state as it was known at time t (a temporal query). The state includes only
// the events that were recorded up to t.
func RecordedAt(t time.Time) Option {
	return single("RecordedAt", func(o *readoptions.Options) (err error) {
		o.RecordedAt, err = normalizeTime("RecordedAt", t)
		return err
	})
}

// EffectiveAt makes Reader.State return the state as it was in the real world at time t (a bitemporal query). The state
// includes all events that happened up to t, even if they were recorded later. If that leaves out events before a
// backdated one, the field Omitted of the [Row] names them.
func EffectiveAt(t time.Time) Option {
	return single("EffectiveAt", func(o *readoptions.Options) (err error) {
		o.EffectiveAt, err = normalizeTime("EffectiveAt", t)
		return err
	})
}

// AfterVersion makes Reader.Events skip the events up to and including a version.
func AfterVersion(version event.Version) Option {
	return single("AfterVersion", func(o *readoptions.Options) error {
		if version < 0 {
			return invalidOption("query.AfterVersion needs a version of at least 0, not %d", version)
		}

		o.AfterVersion = version
		return nil
	})
}

// Search selects the rows of a list by full-text search. All words must occur, and the last word may be a prefix. Words
// in double quotes are a phrase. The best matches come first, unless the read also has a [Sort].
func Search(words string) Option {
	return single("Search", func(o *readoptions.Options) error {
		o.Search = words
		return nil
	})
}

// Sort orders a list by id, createdAt, updatedAt, or a field of cqrsflow.List that is not repeated. A leading "-" sorts
// in descending order. The default is "-createdAt".
func Sort(field string) Option {
	return single("Sort", func(o *readoptions.Options) error {
		if field == "" {
			return invalidOption("query.Sort needs the name of a field")
		}

		o.Sort = field
		return nil
	})
}

// Facets makes Reader.Count count the values of fields. The fields are named as in a filter, and must be strings,
// enums, bools or integers.
func Facets(fields ...string) Option {
	return repeatable("Facets", func(o *readoptions.Options) error {
		if len(fields) == 0 {
			return invalidOption("query.Facets needs at least one field")
		}

		o.Facets = append(o.Facets, fields...)
		return nil
	})
}

// PageSize sets how many rows or events an iterator fetches at a time, from 1 to 200. The default is 100. It does not
// limit the total number: stop the iteration when you have enough.
func PageSize(size int) Option {
	return single("PageSize", func(o *readoptions.Options) error {
		if size < 1 {
			return invalidOption("query.PageSize needs a size of at least 1, not %d", size)
		}

		o.PageSize = size
		return nil
	})
}

// Param sets a parameter of a custom query, or a variable in its path, for cqrsflow.RunQuery. The value is a string, a
// number, a bool, a time.Time, a Timestamp or an enum. The query's handler receives the value as text.
func Param(name string, value any) Option {
	return repeatable("Param", func(o *readoptions.Options) error {
		if _, exists := o.Params[name]; exists {
			return invalidOption("query.Param(%q) may be given only once", name)
		}

		text, err := formatValue(value)
		if err != nil {
			return invalidOption("query.Param(%q) %v", name, err)
		}

		if o.Params == nil {
			o.Params = map[string]string{}
		}

		o.Params[name] = text
		return nil
	})
}

// single returns an option that may be given only once.
func single(name string, set func(*readoptions.Options) error) Option {
	return Option{hidden.Of(readoptions.Option{Name: name, Set: set})}
}

// repeatable returns an option that may be given several times.
func repeatable(name string, set func(*readoptions.Options) error) Option {
	return Option{hidden.Of(readoptions.Option{Name: name, IsRepeatable: true, Set: set})}
}

// normalizeTime truncates a time to the precision of the read models. It rejects the zero time, which means "not set".
func normalizeTime(option string, t time.Time) (time.Time, error) {
	t = t.UTC().Truncate(time.Microsecond)
	if t.IsZero() || t.Year() < 1 || t.Year() > 9999 {
		return time.Time{}, invalidOption("query.%s needs a non-zero time in the years 1 to 9999", option)
	}

	return t, nil
}

func invalidOption(format string, args ...any) error {
	return fmt.Errorf("%w: %s", event.ErrInvalid, fmt.Sprintf(format, args...))
}
