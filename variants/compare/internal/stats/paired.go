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
	// Negative reports that the metric has had a negative value, as a profit can.
	Negative bool
}

// Pairs summarises any number of clusters. The zero value has none.
type Pairs struct {
	n    int64
	mean [columns]float64
	// products contains the sums of the products of deviations from the means, in the order of Sums. Unlike plain sums,
	// they lose no precision if the means are much larger than the deviations.
	products [products]float64
	negative bool // see Sums.Negative
}

// Pairs converts the sums into the equivalent Pairs.
func (s Sums) Pairs() Pairs {
	if s.N <= 0 {
		return Pairs{}
	}

	p := Pairs{n: s.N, negative: s.Negative}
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

// Add adds a cluster (Welford, Technometrics 4(3), 1962).
func (p *Pairs) Add(pair Pair) {
	p.n++
	p.negative = p.negative || pair.Control < 0 || pair.Candidate < 0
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
// weights are the derivatives 1/x̄ and −ȳ/x̄². Here ȳ is the mean total, and x̄ is the mean number of units (Deng,
// Knoblich and Lu, KDD 2018, arXiv 1803.06336).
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

// estimates are the ratios of both variants, with the variances and the covariance of these two estimates.
type estimates struct {
	control, candidate                             float64
	controlVariance, candidateVariance, covariance float64
	// critical is the number of standard errors on each side of a 95 % interval.
	critical float64
}

func (p *Pairs) estimates() (estimates, error) {
	switch {
	case !p.isFinite():
		return estimates{}, invalid("pairs: not all numbers; look for clusters with NaN or infinity")
	case p.n < 2:
		return estimates{}, fmt.Errorf("%w: %d clusters", ErrTooFew, p.n)
	case p.mean[controlUnits] <= 0 || p.mean[candidateUnits] <= 0:
		return estimates{}, ErrNoUnits
	}

	controlRatio := p.ratio(control)
	candidateRatio := p.ratio(candidate)
	n := float64(p.n)
	return estimates{
		control:           controlRatio.value,
		candidate:         candidateRatio.value,
		controlVariance:   p.ratioCovariance(controlRatio, controlRatio) / n,
		candidateVariance: p.ratioCovariance(candidateRatio, candidateRatio) / n,
		covariance:        p.ratioCovariance(controlRatio, candidateRatio) / n,
		critical:          studentCriticalValue(n-1, alpha),
	}, nil
}

// varianceOfDifference returns the variance of candidate − factor × control, or 0 if it is only a rounding error.
func (e estimates) varianceOfDifference(factor float64) float64 {
	controlTerm := factor * factor * e.controlVariance
	variance := e.candidateVariance - 2*factor*e.covariance + controlTerm
	if variance <= max(0, roundingError*controlTerm) {
		return 0
	}

	return variance
}

// withoutWidth returns the interval of a difference that is the same in all clusters.
func (e estimates) withoutWidth(difference float64) Interval {
	if math.Abs(difference) <= roundingError*max(1, math.Abs(e.control)) {
		return Interval{}
	}

	return Interval{Value: difference, Low: difference, High: difference}
}

// Absolute returns the difference candidate − control of the ratios total / units, with its 95 % interval. It is the
// interval of the paired t-test (Student, Biometrika 6(1), 1908), so its width depends on how much the difference
// varies between clusters, not on the number of units. If the variants do the same in all clusters, the interval has
// no width. Errors wrap event.ErrInvalid, and include ErrTooFew and ErrNoUnits.
func (p Pairs) Absolute() (Interval, error) {
	e, err := p.estimates()
	if err != nil {
		return Interval{}, err
	}

	difference := e.candidate - e.control
	variance := e.varianceOfDifference(1)
	if variance == 0 {
		return e.withoutWidth(difference), nil
	}

	width := e.critical * math.Sqrt(variance)
	return Interval{Value: difference, Low: difference - width, High: difference + width}, nil
}

// Relative returns the difference relative to the control, so 0.05 is 5 % more, with its 95 % interval. The interval
// contains each factor for which the paired t-test does not reject candidate − factor × control = 0 (Fieller, Journal
// of the Royal Statistical Society B 16(2), 1954). It therefore includes the error of the control, and is not
// symmetric. It reaches below −100 % only if the metric has had a negative value.
//
// If the control is not significantly above zero, the interval has no bounds, and the error is ErrBaseline. If the
// candidate is zero in all clusters, the error is ErrTooFew, because an interval of exactly −100 % would be wrong for a
// candidate whose values are merely rare. The other errors are those of Absolute.
func (p Pairs) Relative() (Interval, error) {
	e, err := p.estimates()
	if err != nil {
		return Interval{}, err
	}
	if e.control <= 0 {
		return Interval{}, fmt.Errorf("%w: %v", ErrBaseline, e.control)
	}
	if e.candidate == 0 && e.candidateVariance == 0 {
		return Interval{}, fmt.Errorf("%w: the candidate is zero in all clusters", ErrTooFew)
	}

	factor := e.candidate / e.control
	difference := factor - 1
	variance := e.varianceOfDifference(factor)
	if variance == 0 {
		return e.withoutWidth(difference), nil
	}

	// The test does not reject factor + x if a·x² + 2b·x + c ≤ 0.
	criticalSquared := e.critical * e.critical
	a := e.control*e.control - criticalSquared*e.controlVariance
	b := criticalSquared * (e.covariance - factor*e.controlVariance)
	c := -criticalSquared * variance
	if a <= 0 {
		return Interval{}, fmt.Errorf("%w: %v", ErrBaseline, e.control)
	}

	root := math.Sqrt(b*b - a*c)
	out := Interval{Value: difference, Low: difference + (-b-root)/a, High: difference + (-b+root)/a}
	if !p.negative {
		out.Low = max(out.Low, -1)
	}

	return out, nil
}

// studentCriticalValue returns the two-sided critical value of Student's t distribution: the absolute value of t
// exceeds it with probability alpha (Abramowitz and Stegun, Handbook of Mathematical Functions, 26.7.1).
func studentCriticalValue(freedom, alpha float64) float64 {
	y := mathext.InvRegIncBeta(freedom/2, 0.5, alpha)
	return math.Sqrt(freedom * (1 - y) / y)
}
