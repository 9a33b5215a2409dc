package cqrsflow_test

import (
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

func TestBackupCanEncryptTheAccounts(t *testing.T) {
	job := find[batchv1.CronJob](t, render(t, users, withPersonalData), "shop-cqrsflow-backup")
	container := job.Spec.JobTemplate.Spec.Template.Spec.Containers[0]

	if !slices.ContainsFunc(container.Env, func(e corev1.EnvVar) bool {
		return e.Name == "CQRSFLOW_IDENTITY_KEYS" && e.ValueFrom.SecretKeyRef.Name == "us" &&
			e.ValueFrom.SecretKeyRef.Key == "identity-keys"
	}) {
		t.Errorf("the backup lacks the keys of the role identity: %+v", container.Env)
	}

	const want = "--accounts-file /backup-keys/accounts"
	if got := strings.Join(container.Args, " "); !strings.Contains(got, want) {
		t.Errorf("the arguments are %q, want them to contain %q", got, want)
	}
}
