package cqrsflow_test

import (
	"testing"

	"helm.sh/helm/v3/pkg/lint"
	"helm.sh/helm/v3/pkg/lint/support"
	"sigs.k8s.io/yaml"
)

// The chart passes `helm lint --strict`.
func TestLint(t *testing.T) {
	var values map[string]any
	if err := yaml.Unmarshal([]byte(least), &values); err != nil {
		t.Fatal(err)
	}

	for _, m := range lint.AllWithKubeVersion(chartDir, values, "prod", nil).Messages {
		if m.Severity >= support.WarningSev {
			t.Error(m)
		}
	}
}
