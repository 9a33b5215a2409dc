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

func TestTrustedTopicsReachTheCommandProcessor(t *testing.T) {
	objects := render(t, `principals: {trustedTopics: ["order;service=billing;roles=a,b", "*;service=legacy"]}`)
	principal, _ := settings(t, objects, "shop-cqrsflow-command")["principal"].(map[string]any)
	if got, want := principal["trusted_topics"], "order;service=billing;roles=a,b *;service=legacy"; got != want {
		t.Errorf("principal.trusted_topics is %q, want %q", got, want)
	}

	if got := settings(t, render(t, ""), "shop-cqrsflow-command")["principal"]; got != nil {
		t.Errorf("by default, the role has the settings %v, want no trusted topics", got)
	}
}
