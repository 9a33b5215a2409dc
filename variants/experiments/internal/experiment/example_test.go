package experiment_test

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
)

// With the plan that GET /v1/experiments/checkout returns, any client can compute a unit's variant without a request.
func ExamplePlan_Variant() {
	plan := experiment.Plan{Aggregate: "order", Unit: experiment.Customer, Control: "v1", Candidate: "v2"}
	for _, customer := range []string{"ada", "bea", "cleo"} {
		variant, _ := plan.Variant("checkout", customer)
		fmt.Println(customer, variant)
	}
	// Output:
	// ada v1
	// bea v1
	// cleo v2
}
