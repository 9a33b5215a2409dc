// Package experiment contains the rules of experiments on live traffic, as pure functions. Each file can be read on its
// own: the plan and state of an experiment (plan.go), the variant that a unit sees (assign.go), the difference between
// two variants with its confidence interval (interval.go), the number of units that an effect needs (size.go), the
// check of the sample ratio (ratio.go), and the report with its verdict (report.go).
//
// docs/reference/experiments.md explains how to use them, and where the formulas come from.
package experiment
