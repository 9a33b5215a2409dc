package decidertest

import (
	"fmt"
	"slices"
)

// IgnoreLeaks returns a TB with which scenarios do not report personal data in the given places. Use it for a value
// that is derived from personal data but identifies nobody. If a value only happens to equal a personal value, change
// the data of the test instead.
//
// A place is the full name of a field, the code of a rejection, or the name of an aggregate for the IDs of its streams.
// Each failure states its place.
//
//	decidertest.Given(decidertest.IgnoreLeaks(t, "hotel.v1.Guest.age_group"), hotel.Guests)
func IgnoreLeaks(t TB, places ...string) TB {
	if earlier, ok := t.(ignoringTB); ok {
		return ignoringTB{TB: earlier.TB, places: slices.Concat(earlier.places, places)}
	}

	return ignoringTB{TB: t, places: places}
}

// ignoringTB is the result of IgnoreLeaks.
type ignoringTB struct {
	TB
	places []string
}

// reportLeak fails the test, unless the place is ignored.
func reportLeak(t TB, place, format string, args ...any) {
	t.Helper()
	if ignoring, ok := t.(ignoringTB); ok && slices.Contains(ignoring.places, place) {
		return
	}

	t.Fatalf("personal data leaks: %s\nIf this is intended, use decidertest.IgnoreLeaks(t, %q).",
		fmt.Sprintf(format, args...), place)
}
