package experiments

import (
	"fmt"
	"io"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
)

// experimentSizeCmd computes the number of units that an experiment needs. It needs no server.
type experimentSizeCmd struct {
	cmdline.OutputFlags
	Effect  cmdline.Fraction `required:"" help:"The smallest change that matters, relative to the control, such as 5%. Write a decrease as --effect=-5%."`
	Rate    cmdline.Fraction `help:"For a conversion metric: the share of units that convert today, such as 19%."`
	Mean    float64          `help:"For a mean metric: today's mean of the units' sums, including the units that have none."`
	Stddev  float64          `help:"For a mean metric: the standard deviation of these sums, after the cap if the metric has one."`
	Power   cmdline.Fraction `default:"80%" help:"The probability that the experiment shows the effect."`
	Metrics int              `default:"1" help:"The number of metrics in the plan, including the guardrails."`
}

// experimentSize is the number of units that each variant needs, by test.
type experimentSize struct {
	FixedHorizon int64 `json:"fixedHorizon"`
	Sequential   int64 `json:"sequential"`
}

func (c *experimentSizeCmd) Run(env *cmdline.Env) error {
	size, err := c.compute()
	if err != nil {
		return err
	}

	return c.Print(env, size, func(w io.Writer) {
		fmt.Fprintln(w, "TEST\tUNITS IN EACH VARIANT\tIN BOTH")
		fmt.Fprintf(w, "with a planned end\t%d\t%d\n", size.FixedHorizon, 2*size.FixedHorizon)
		fmt.Fprintf(w, "sequential, at most\t%d\t%d\n", size.Sequential, 2*size.Sequential)
	})
}

func (c *experimentSizeCmd) compute() (experimentSize, error) {
	power := float64(c.Power)
	if isValid := power >= 0.5 && power < 1; !isValid {
		return experimentSize{}, cmdline.UsageErrorf("--power is %v; it must be from 50%% to below 100%%", power)
	}
	if c.Metrics < 1 {
		return experimentSize{}, cmdline.UsageErrorf("--metrics is %d; a plan has at least one metric", c.Metrics)
	}

	effect, err := c.effect()
	if err != nil {
		return experimentSize{}, err
	}

	fixedHorizon, _ := effect.UnitsNeeded(experiment.FixedHorizon, power, c.Metrics)
	sequential, isPossible := effect.UnitsNeeded(experiment.Sequential, power, c.Metrics) // the larger number
	if !isPossible {
		return experimentSize{}, cmdline.UsageErrorf("--effect is %v, which no number of units can show", c.Effect)
	}

	return experimentSize{FixedHorizon: fixedHorizon, Sequential: sequential}, nil
}

// effect returns the effect that the flags describe.
func (c *experimentSizeCmd) effect() (experiment.Effect, error) {
	rate := float64(c.Rate)
	change := float64(c.Effect)
	if rate == 0 && c.Mean != 0 && c.Stddev > 0 {
		return experiment.MeanEffect(c.Mean, c.Stddev, change), nil
	}
	if rate == 0 || c.Mean != 0 || c.Stddev != 0 {
		return experiment.Effect{}, cmdline.UsageErrorf(
			"describe the metric either with --rate, or with --mean and a --stddev above zero")
	}

	changed := rate * (1 + change)
	if isValid := rate > 0 && rate < 1 && changed >= 0 && changed <= 1; !isValid {
		return experiment.Effect{}, cmdline.UsageErrorf(
			"the rate would change from %.4g%% to %.4g%%, but must be between 0%% and 100%%; "+
				"write --rate and --effect like 19%% or 0.19", 100*rate, 100*changed)
	}

	return experiment.ConversionEffect(rate, change), nil
}
