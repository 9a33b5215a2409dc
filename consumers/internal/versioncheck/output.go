package versioncheck

import (
	"slices"
	"strings"
	"time"
)

// output contains the results of a subject for a sample, by the description of a field or a column. Each field is
// compared by itself, so that one with a random value or the current time does not hide the others.
type output map[string]*field

// field contains the values of a field in all documents or rows.
type field struct {
	// keys identify the documents or rows of the values. keyName names the columns of a table's primary key.
	keys, values []string
	keyName      string
	// byDefault is the default of a column. isAutomatic is true if PostgreSQL computes its values.
	byDefault   string
	isAutomatic bool
}

func (o output) field(description string) *field {
	if o[description] == nil {
		o[description] = &field{}
	}

	return o[description]
}

func (f *field) add(key, value string) {
	f.keys = append(f.keys, key)
	f.values = append(f.values, value)
}

// digest is the recorded form of a field.
type digest struct {
	// Values is a checksum of the values in any order. It still works if the keys are random.
	Values string `json:"values"`
	// Keyed also covers which document or row has which value.
	Keyed   string `json:"keyed"`
	KeyName string `json:"key,omitempty"`
}

func (o output) digests() map[string]digest {
	all := map[string]digest{}
	for description, f := range o {
		keyed := make([]string, len(f.values))
		for i, value := range f.values {
			keyed[i] = f.keys[i] + "\n" + value
		}

		all[description] = digest{
			Values:  checksumOf(slices.Sorted(slices.Values(f.values))...),
			Keyed:   checksumOf(slices.Sorted(slices.Values(keyed))...),
			KeyName: f.keyName,
		}
	}

	return all
}

// isBlank reports whether the field has only the values that existing rows get when it is added.
func (f *field) isBlank() bool {
	isWritten := func(value string) bool {
		isZero := slices.Contains([]string{"", `""`, "0", "false", "[]", "{}"}, value)
		return value != f.byDefault && !isZero
	}
	return f.isAutomatic || !slices.ContainsFunc(f.values, isWritten)
}

// hasToday reports whether a text contains the current date in any time zone. Such a value may come from a clock that
// does not advance between two runs, such as current_date. JSON is exempt, because it has much else to compare.
func hasToday(texts []string) bool {
	const maxZoneOffset = 14 * time.Hour
	now := time.Now().UTC()
	var dates []string
	for _, offset := range []time.Duration{-maxZoneOffset, 0, maxZoneOffset} {
		dates = append(dates, now.Add(offset).Format(time.DateOnly))
	}

	return slices.ContainsFunc(texts, func(text string) bool {
		isJSON := strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[")
		return !isJSON && slices.ContainsFunc(dates, func(date string) bool { return strings.Contains(text, date) })
	})
}
