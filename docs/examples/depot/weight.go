package depot

import (
	"time"

	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
)

// repairWeight corrects the events of March 2026, when a bug recorded kilograms instead of grams.
func repairWeight(old *depotv1.Weighed, at time.Time) (*depotv1.WeightMeasured, error) {
	if at.UTC().Format("2006-01") == "2026-03" {
		return &depotv1.WeightMeasured{Grams: old.Grams * 1000}, nil
	}

	return &depotv1.WeightMeasured{Grams: old.Grams}, nil
}
