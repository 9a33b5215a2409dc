package cqrsflow_test

import (
	"slices"
	"testing"
)

func TestServiceKeysReachOnlyTheCommandProcessor(t *testing.T) {
	var got []string
	for _, p := range pods(render(t, "principals: {existingSecret: keys, serviceKeysKey: services}")) {
		for _, variable := range p.spec.Containers[0].Env {
			if variable.Name == "CQRSFLOW_PRINCIPAL_SERVICE_KEYS" {
				got = append(got, p.of.name+" "+variable.ValueFrom.SecretKeyRef.Key)
			}
		}
	}

	if want := []string{"shop-cqrsflow-command services"}; !slices.Equal(got, want) {
		t.Errorf("the pods with service keys are %v, want %v", got, want)
	}
}
