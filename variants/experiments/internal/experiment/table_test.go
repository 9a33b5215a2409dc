package experiment

import "testing"

// Formatted numbers have no exponents and no insignificant digits.
func TestNumbersForPeople(t *testing.T) {
	for v, want := range map[float64]string{
		0:         "0",
		9.3726:    "9.37",
		0.0000026: "0.0000026",
		0.5:       "0.5",
		0.1234:    "0.12",
		1234.5:    "1234.5",
		1e7:       "10000000",
		-0.051:    "-0.051",
		100:       "100",
	} {
		if got := (Metric{}).Format(v); got != want {
			t.Errorf("%v is %s, want %s", v, got, want)
		}
	}

	comparison := Comparison{Difference: &Interval{Value: 9.3726, Low: -0.5, High: 20}}
	if got, want := comparison.figures().Difference, "+9.37 (-0.5 to +20)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
