// Package experiment contains the rules of experiments on live traffic, as pure functions. Each file can be read on its
// own: the plan and state of an experiment (plan.go), the variant that a unit sees (assign.go), the difference between
// two variants with its confidence interval (interval.go), the number of units that an effect needs (size.go), the
// check of the sample ratio (ratio.go), and the report with its verdict (report.go).
//
// docs/reference/experiments.md explains how to use them, and where the formulas come from.
//
// # Reasons
//
// People look at results every day, which makes an ordinary t-test find differences that do not exist. So the default
// test is a confidence sequence, which is valid at every look, although an effect then needs about twice as many units.
// Alpha spending needs a planned number of looks, and a Bayesian result needs a prior, so both let people choose
// wrongly.
//
// A plan with an end gets the fixed-horizon test at that end, and until then only the verdict "worse". The two tests
// differ only in their critical value. The role api sends a command that stops the experiment, so the end is an event
// like any other stop.
//
// Relative intervals come from the logarithm of the ratio. Fieller's interval always agrees with the verdict, but with
// few conversions, it is unbounded or reaches below −100 %. The tests compare the results with GrowthBook's gbstats,
// and check the coverage of all intervals in a simulation.
package experiment
