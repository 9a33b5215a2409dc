package experiment

// sampleRatio tests whether half of the units are in each variant, and returns the p-value (Pearson's χ² test with one
// degree of freedom). A small p-value means that assigning or counting is broken. It does not indicate which variant is
// better. Without any units, the result is 1.
func sampleRatio(control, candidate int64) float64 {
	if control+candidate == 0 {
		return 1
	}

	imbalance := float64(control - candidate)
	return chiSquaredSurvival(imbalance * imbalance / float64(control+candidate))
}
