package cqrsflow_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

const withBackup = `backup: {schedule: "17 * * * *", existingClaim: backups}`

// A cloud's login depends on the annotations of the ServiceAccount, which must exist before the pod.
func TestEveryPodHasTheServiceAccount(t *testing.T) {
	objects := render(t, withBackup, "serviceAccount: {annotations: {role: shop}}")
	for _, p := range pods(objects) {
		account := find[corev1.ServiceAccount](t, objects, p.spec.ServiceAccountName)
		if account.Annotations["role"] != "shop" {
			t.Errorf("the ServiceAccount of %s lacks the annotation", p.of)
		}

		if isHook := account.Annotations["helm.sh/hook"] != ""; isHook != (p.of.kind == "Job") {
			t.Errorf("the ServiceAccount of %s is a hook: %v", p.of, isHook)
		}
	}

	for _, p := range pods(render(t, withBackup, "serviceAccount: {create: false, name: mine}")) {
		if got := p.spec.ServiceAccountName; got != "mine" {
			t.Errorf("%s has the ServiceAccount %q, want the existing one", p.of, got)
		}
	}
}

func TestDefaultsReachRolesAndJobs(t *testing.T) {
	const values = `defaults:
  envFrom: [{secretRef: {name: mine}}]
  extraVolumes: [{name: token, secret: {secretName: token}}]
  extraVolumeMounts: [{name: token, mountPath: /token}]`
	for _, p := range pods(render(t, withBackup, values)) {
		if p.of.kind == "Pod" { // The smoke test only sends HTTP requests.
			continue
		}

		for _, c := range p.spec.Containers {
			if len(c.EnvFrom) != 1 || secretAt(p.spec.Volumes, c, "/token") != "token" {
				t.Errorf("the container %s of %s lacks envFrom or the volume", c.Name, p.of)
			}
		}
	}
}

// Strimzi's Secret of a user has a ca.crt, too, but that authority has not signed the brokers' certificates.
func TestAuthorityAndClientCertificateInTwoSecrets(t *testing.T) {
	const name = "shop-cqrsflow-react"
	objects := render(t,
		"kafka: {tls: {enabled: true, caSecret: cluster, existingSecret: user, certKey: user.crt, keyKey: user.key}}")
	files := settings(t, objects, name)["kafka"].(map[string]any)["tls"].(map[string]any)
	all := pods(objects)
	spec := all[slices.IndexFunc(all, func(p pod) bool { return p.of.name == name })].spec
	for setting, want := range map[string]string{"ca_file": "cluster", "cert_file": "user", "key_file": "user"} {
		if got := secretAt(spec.Volumes, spec.Containers[0], filepath.Dir(files[setting].(string))); got != want {
			t.Errorf("%s is in the Secret %q, want %q", setting, got, want)
		}
	}
}

// secretAt returns the name of the Secret that a container has in a folder.
func secretAt(volumes []corev1.Volume, c corev1.Container, folder string) string {
	for _, mount := range c.VolumeMounts {
		for _, volume := range volumes {
			if mount.MountPath == folder && mount.Name == volume.Name && volume.Secret != nil {
				return volume.Secret.SecretName
			}
		}
	}

	return ""
}

func TestRunbooksFitTheValuesOfInit(t *testing.T) {
	rendered, err := texts(t, valuesOfInit(t, "helpdesk"), withBackup)
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"cqrsflow-api", "cqrsflow-command", "cqrsflow-topics"} {
		if !strings.Contains(fmt.Sprint(rendered), " name: "+name+"\n") {
			t.Errorf("no object has the name %s", name)
		}
	}
}
