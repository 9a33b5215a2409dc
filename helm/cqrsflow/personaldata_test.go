package cqrsflow_test

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

const withPersonalData = "personalData: {existingSecret: pd}\nbackup: {schedule: '17 * * * *', existingClaim: b}"

func TestPersonalDataKeysReachOnlyThePodsThatNeedThem(t *testing.T) {
	wanting := []string{
		"shop-cqrsflow-api", "shop-cqrsflow-backup", "shop-cqrsflow-command", "shop-cqrsflow-project",
		"shop-cqrsflow-react",
	}
	var got []string
	for _, p := range pods(render(t, withPersonalData)) {
		has := func(name string) bool {
			return slices.ContainsFunc(p.spec.Containers[0].Env, func(e corev1.EnvVar) bool { return e.Name == name })
		}
		if !has("CQRSFLOW_PERSONAL_DATA_KEYS") {
			continue
		}

		got = append(got, p.of.name)
		if !has("CQRSFLOW_POSTGRES_URL") {
			t.Errorf("%s has the wrapping keys, but not the URL of PostgreSQL", p.of)
		}
	}

	slices.Sort(got)
	if !slices.Equal(got, wanting) {
		t.Errorf("the pods with the keys are %v, want %v", got, wanting)
	}
}

func TestPersonalDataOpensPostgresForTheWriteSide(t *testing.T) {
	objects := render(t, withPersonalData)
	for _, name := range []string{"shop-cqrsflow-command", "shop-cqrsflow-react"} {
		egress := find[networkingv1.NetworkPolicy](t, objects, name).Spec.Egress
		if len(egress) != 1 || egress[0].Ports[0].Port.IntValue() != 5432 {
			t.Errorf("%s may connect to %v, want only the port 5432", name, egress)
		}
	}
}
