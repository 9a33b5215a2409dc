package operator

// Precision says how a Count relates to the true number.
type Precision string

// The precisions of a Count.
const (
	Exact Precision = "exact"
	// Estimated means that the number was extrapolated from a sample.
	Estimated Precision = "estimated"
	// AtLeast means that counting has stopped at a limit, and that a sample had too few rows for an estimate.
	AtLeast Precision = "atLeast"
)

// Count is a number of things that can be too many to count for each request.
type Count struct {
	Value     int64     `json:"value"`
	Precision Precision `json:"precision" enum:"exact,estimated,atLeast" doc:"An estimate comes from a sample, and has two significant digits."`
}

// Estimate returns an estimated Count. It rounds to two significant digits, because a sample justifies no more.
func Estimate(value int64) Count {
	unit := int64(1)
	for value/unit >= 100 {
		unit *= 10
	}

	return Count{Value: (value + unit/2) / unit * unit, Precision: Estimated}
}

// Plus returns the sum of two counts, which is exact only if both are. The zero Count is an exact 0.
func (c Count) Plus(other Count) Count {
	sum := c.Value + other.Value
	switch {
	case c.Precision == Estimated || other.Precision == Estimated:
		return Estimate(sum)
	case c.Precision == AtLeast || other.Precision == AtLeast:
		return Count{Value: sum, Precision: AtLeast}
	default:
		return Count{Value: sum, Precision: Exact}
	}
}
