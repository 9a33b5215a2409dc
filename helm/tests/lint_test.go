package cqrsflow_test

import (
	"testing"

	"helm.sh/helm/v4/pkg/chart/v2/lint"
	"helm.sh/helm/v4/pkg/chart/v2/lint/support"
	"sigs.k8s.io/yaml"
)

// The chart passes `helm lint --strict`.
func TestLint(t *testing.T) {
	var values map[string]any
	if err := yaml.Unmarshal([]byte(least), &values); err != nil {
		t.Fatal(err)
	}

	for _, m := range lint.RunAll(chartDir, values, "prod").Messages {
		if m.Severity >= support.WarningSev {
			t.Error(m)
		}
	}
}
