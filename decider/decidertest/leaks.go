package decidertest

import (
	"fmt"
	"slices"
)

// IgnoreLeaks returns a TB with which scenarios do not report personal data in the given places. Use it for a value
// that is derived from personal data but identifies nobody. If a value only happens to equal a personal value, change
// the data of the test instead. It does not affect the check of the marks when an application starts.
//
// A place is the full name of a field, the code of a rejection, or the name of an aggregate for the IDs of its streams.
// Each failure states its place.
//
//	decidertest.Given(decidertest.IgnoreLeaks(t, "hotel.v1.Guest.age_group"), hotel.Guests)
func IgnoreLeaks(t TB, places ...string) TB {
	extended := exceptionsOf(t)
	extended.leaks = slices.Concat(extended.leaks, places)
	return extended
}

// exceptions is a TB with the arguments of IgnoreLeaks and AllowErasureEffects.
type exceptions struct {
	TB
	leaks, effects []string
}

func exceptionsOf(t TB) exceptions {
	if earlier, ok := t.(exceptions); ok {
		return earlier
	}

	return exceptions{TB: t}
}

// reportLeak fails the test, unless the place is ignored.
func reportLeak(t TB, place, format string, args ...any) {
	t.Helper()
	if slices.Contains(exceptionsOf(t).leaks, place) {
		return
	}

	t.Fatalf("personal data leaks: %s\nIf this is intended, use decidertest.IgnoreLeaks(t, %q).",
		fmt.Sprintf(format, args...), place)
}
