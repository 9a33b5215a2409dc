package cqrsflow_test

import (
	"maps"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// The templates reach the ConfigMap unchanged. The role identity reads them only at its start, so a change restarts it.
func TestMailTemplates(t *testing.T) {
	const name = "fullnameOverride: x"
	before := render(t, extreme, name)
	files := find[corev1.ConfigMap](t, before, "x-mail-templates").Data
	if got := files["register.de.txt"]; got != "Grüße\n\n{{.Link}}\n" {
		t.Errorf("got the template %q, want that of the values", got)
	}

	after := render(t, extreme, name, "identity: {mailTemplates: {files: {register.de.txt: another}}}")
	annotations := func(objects []object) map[string]string {
		return find[appsv1.Deployment](t, objects, "x-identity").Spec.Template.Annotations
	}
	if maps.Equal(annotations(before), annotations(after)) {
		t.Error("a changed template does not restart the role identity")
	}
}
