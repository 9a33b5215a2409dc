package stats

import (
	"fmt"
	"math"

	"gonum.org/v1/gonum/mathext"
)

// Pair contains the totals of one cluster under both variants. A cluster is a group of related observations, such as
// the commands of one stream. Values within a cluster may be correlated, but clusters must be independent.
type Pair struct {
	// Control and Candidate are totals of the cluster, such as revenue or rejections.
	Control, Candidate float64
	// ControlUnits and CandidateUnits are the divisors of the totals, such as the number of commands.
	ControlUnits, CandidateUnits float64
}

// roundingError is the relative size below which a variance or a difference counts as zero.
const roundingError = 1e-14

// The columns of Sums and Pairs.
const (
	control = iota
	controlUnits
	candidate
	candidateUnits
	columns

	// products is the number of pairs of columns, including the pair of each column with itself.
	products = columns * (columns + 1) / 2
)

// Sums contains plain sums over N clusters. Sum has four columns: the control's total and units, then the candidate's
// total and units. Products contains the sums of the products of each column with itself and with each later column.
type Sums struct {
	N        int64
	Sum      [columns]float64
	Products [products]float64
}

// Pairs summarises any number of clusters. The zero value has none.
type Pairs struct {
	n    int64
	mean [columns]float64
	// products contains the sums of the products of deviations from the means, in the order of Sums. Unlike plain sums,
	// they lose no precision if the means are much larger than the deviations.
	products [products]float64
}

// Pairs converts the sums into the equivalent Pairs.
func (s Sums) Pairs() Pairs {
	if s.N <= 0 {
		return Pairs{}
	}

	p := Pairs{n: s.N}
	n := float64(s.N)
	k := 0
	for i := range s.Sum {
		p.mean[i] = s.Sum[i] / n
		for j := i; j < columns; j++ {
			p.products[k] = s.Products[k] - s.Sum[i]*s.Sum[j]/n
			k++
		}
	}

	return p
}

// Add adds a cluster (Welford's method).
func (p *Pairs) Add(pair Pair) {
	p.n++
	x := [columns]float64{pair.Control, pair.ControlUnits, pair.Candidate, pair.CandidateUnits}
	var deviations [columns]float64 // the deviations from the previous means
	for i := range x {
		deviations[i] = x[i] - p.mean[i]
		p.mean[i] += deviations[i] / float64(p.n)
	}

	k := 0
	for i := range x {
		for j := i; j < columns; j++ {
			p.products[k] += deviations[i] * (x[j] - p.mean[j])
			k++
		}
	}
}

// covariance returns the sample covariance of two columns.
func (p *Pairs) covariance(i, j int) float64 {
	i, j = min(i, j), max(i, j)
	// products stores the upper triangle of a matrix row by row. The index is the start of row i, plus j-i.
	return p.products[i*columns-i*(i-1)/2+j-i] / float64(p.n-1)
}

// isFinite reports whether no value is NaN or infinite. x − x is zero for a finite x, and NaN otherwise.
func (p *Pairs) isFinite() bool {
	sum := 0.0
	for _, x := range p.mean {
		sum += x - x
	}

	for _, x := range p.products {
		sum += x - x
	}

	return !math.IsNaN(sum)
}

// ratio is a total divided by its units. The delta method approximates its changes by a linear function of both, whose
// weights are the derivatives 1/x̄ and −ȳ/x̄². Here ȳ is the mean total, and x̄ is the mean number of units.
type ratio struct {
	value   float64
	total   int // the column of the total. The units are in the next column
	weights [2]float64
}

func (p *Pairs) ratio(total int) ratio {
	y, x := p.mean[total], p.mean[total+1]
	return ratio{value: y / x, total: total, weights: [2]float64{1 / x, -y / (x * x)}}
}

// ratioCovariance returns the covariance of the linear approximations of two ratios.
func (p *Pairs) ratioCovariance(a, b ratio) (covariance float64) {
	for i, wa := range a.weights {
		for j, wb := range b.weights {
			covariance += wa * wb * p.covariance(a.total+i, b.total+j)
		}
	}

	return covariance
}

// Absolute returns the difference candidate − control of the ratios total / units, with its 95 % interval. The width
// depends on how much the difference varies between clusters, not on the number of units (Student's t with clusters−1
// degrees of freedom; the delta method for the ratios). If the variants do the same in all clusters, the interval has
// no width. Errors wrap event.ErrInvalid, and include ErrTooFew and ErrNoUnits.
func (p Pairs) Absolute() (Interval, error) { return p.compare(absoluteDifference) }

// Relative returns the difference relative to the control, so 0.05 is 5 % more. If the control is not above zero, the
// error is ErrBaseline. Everything else is as in Absolute.
func (p Pairs) Relative() (Interval, error) { return p.compare(relativeDifference) }

// Values for the parameter relative of compare.
const (
	relativeDifference = true
	absoluteDifference = false
)

// compare implements Absolute and Relative.
func (p *Pairs) compare(relative bool) (Interval, error) {
	switch {
	case !p.isFinite():
		return Interval{}, invalid("pairs: not all numbers; look for clusters with NaN or infinity")
	case p.n < 2:
		return Interval{}, fmt.Errorf("%w: %d clusters", ErrTooFew, p.n)
	case p.mean[controlUnits] <= 0 || p.mean[candidateUnits] <= 0:
		return Interval{}, ErrNoUnits
	}

	controlRatio := p.ratio(control)
	candidateRatio := p.ratio(candidate)
	difference := candidateRatio.value - controlRatio.value

	// The slopes are the derivatives of the difference with respect to each ratio.
	controlSlope := -1.0
	candidateSlope := 1.0
	if relative {
		if controlRatio.value <= 0 {
			return Interval{}, fmt.Errorf("%w: %v", ErrBaseline, controlRatio.value)
		}

		difference = difference / controlRatio.value
		controlSlope = -candidateRatio.value / (controlRatio.value * controlRatio.value)
		candidateSlope = 1 / controlRatio.value
	}

	controlTerm := controlSlope * controlSlope * p.ratioCovariance(controlRatio, controlRatio)
	variance := controlTerm +
		candidateSlope*candidateSlope*p.ratioCovariance(candidateRatio, candidateRatio) +
		2*controlSlope*candidateSlope*p.ratioCovariance(controlRatio, candidateRatio)
	if variance > roundingError*controlTerm && variance > 0 { // otherwise only a rounding error is left
		width := studentCriticalValue(float64(p.n-1), alpha) * math.Sqrt(variance/float64(p.n))
		return Interval{Value: difference, Low: difference - width, High: difference + width}, nil
	}

	if math.Abs(difference) <= roundingError*max(1, math.Abs(controlRatio.value)) {
		difference = 0
	}

	return Interval{Value: difference, Low: difference, High: difference}, nil
}

// studentCriticalValue returns the two-sided critical value of Student's t distribution: the absolute value of t
// exceeds it with probability alpha.
func studentCriticalValue(freedom, alpha float64) float64 {
	y := mathext.InvRegIncBeta(freedom/2, 0.5, alpha)
	return math.Sqrt(freedom * (1 - y) / y)
}
