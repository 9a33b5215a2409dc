package cqrsflow_test

import (
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

const withPersonalData = `
personalData: {existingSecret: pd}
backup: {schedule: '17 * * * *', existingClaim: events, keysExistingClaim: keys}`

func TestPersonalDataKeysReachOnlyThePodsThatNeedThem(t *testing.T) {
	wanting := []string{
		"shop-cqrsflow-api", "shop-cqrsflow-command", "shop-cqrsflow-migrate", "shop-cqrsflow-project",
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

func TestKeyFileHasItsOwnVolume(t *testing.T) {
	job := find[batchv1.CronJob](t, render(t, withPersonalData), "shop-cqrsflow-backup")
	pod := job.Spec.JobTemplate.Spec.Template.Spec
	container := pod.Containers[0]

	const wantArgs = "backup /backup/events --key-file /backup-keys/personal-data.keys "
	if got := strings.Join(container.Args, " "); !strings.HasPrefix(got, wantArgs) {
		t.Errorf("the arguments are %q, want them to begin with %q", got, wantArgs)
	}

	if !slices.ContainsFunc(container.Env, func(e corev1.EnvVar) bool { return e.Name == "CQRSFLOW_POSTGRES_URL" }) {
		t.Error("the backup lacks the URL of PostgreSQL, which has the keys")
	}

	claims := map[string]string{}
	for _, mount := range container.VolumeMounts {
		for _, volume := range pod.Volumes {
			if volume.Name == mount.Name && volume.PersistentVolumeClaim != nil {
				claims[mount.MountPath] = volume.PersistentVolumeClaim.ClaimName
			}
		}
	}

	if claims["/backup"] != "events" || claims["/backup-keys"] != "keys" {
		t.Errorf("the claims by path are %v, want events at /backup and keys at /backup-keys", claims)
	}
}
