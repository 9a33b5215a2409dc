package cqrsflow_test

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

// An Ingress or a Gateway can serve other services besides the API. The API then receives only the requests for its own
// paths.
func TestRoutesOfOtherGateways(t *testing.T) {
	objects := render(t,
		`roles: {api: {allowPlainHTTP: true, service: {port: 8443},
  ingress: {enabled: true, hosts: [shop.example], paths: [/v1, /openapi.json]},
  httpRoute: {enabled: true, parentRefs: [{name: public, namespace: infra}], hosts: [shop.example], paths: [/v1]}}}`)
	var paths []string
	for _, p := range find[networkingv1.Ingress](t, objects, "shop-cqrsflow-api").Spec.Rules[0].HTTP.Paths {
		paths = append(paths, p.Path)
	}

	if !reflect.DeepEqual(paths, []string{"/v1", "/openapi.json"}) {
		t.Errorf("the Ingress has the paths %v", paths)
	}

	route := find[httpRoute](t, objects, "shop-cqrsflow-api").Spec
	if len(route.ParentRefs) != 1 || route.ParentRefs[0].Name != "public" ||
		!reflect.DeepEqual(route.Hostnames, []string{"shop.example"}) || len(route.Rules) != 1 {
		t.Fatalf("the HTTPRoute is %+v", route)
	}

	if rule := route.Rules[0]; len(rule.Matches) != 1 || rule.Matches[0].Path.Value != "/v1" ||
		rule.BackendRefs[0].Name != "shop-cqrsflow-api" || rule.BackendRefs[0].Port != 8443 {
		t.Errorf("its rule is %+v", rule)
	}

	if got := lets(t, objects, "shop-cqrsflow-api"); len(got) != 0 {
		t.Errorf("only %v reach the API", got)
	}
}

// The values in the guide mount the secret of a backend in the gateway, and only there.
func TestSecretOfABackend(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/gateway.md")
	if err != nil {
		t.Fatal(err)
	}

	values := regexp.MustCompile("(?s)```yaml\n(roles:.*?)```").FindSubmatch(guide)
	if values == nil {
		t.Fatal("the guide has no values for the chart")
	}

	objects := render(t, string(values[1]))
	for name, want := range map[string]bool{"shop-cqrsflow-gateway": true, "shop-cqrsflow-api": false} {
		pod := find[appsv1.Deployment](t, objects, name).Spec.Template.Spec
		hasSecret := slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool {
			return v.Secret != nil && v.Secret.SecretName == "billing"
		})
		isMounted := slices.ContainsFunc(pod.Containers[0].VolumeMounts, func(m corev1.VolumeMount) bool {
			return m.MountPath == "/etc/billing"
		})
		if hasSecret != want || isMounted != want {
			t.Errorf("%s has the secret: %t, and mounts it: %t; want %t", name, hasSecret, isMounted, want)
		}
	}
}

// Users of external identity providers can log in and use the console without the role identity.
func TestProviders(t *testing.T) {
	objects := render(t,
		`{oidc: {providers: {keycloak: {issuer: "https://id.example:8443/realms/shop", audience: shop-api, roles_claim: roles, roles: {a: clerk}}}},
  ops: {existingSecret: ''}, console: {existingSecret: console}}`)
	for _, name := range []string{"shop-cqrsflow-gateway", "shop-cqrsflow-api"} {
		if got := settings(t, objects, name)["oidc"]; !reflect.DeepEqual(got, map[string]any{
			"providers": "/etc/cqrsflow/config/providers.yaml",
		}) {
			t.Errorf("%s has the providers %v", name, got)
		}

		found := false
		for _, rule := range find[networkingv1.NetworkPolicy](t, objects, name).Spec.Egress {
			for _, p := range rule.Ports {
				found = found || p.Port.IntValue() == 8443
			}
		}

		if !found {
			t.Errorf("%s cannot reach the provider", name)
		}
	}
}

func TestRoutesWithTLSAreAccepted(t *testing.T) {
	t.Parallel()
	for name, role := range map[string]string{
		"a wildcard":          `ingress: {enabled: true, hosts: [a.shop.example], tls: [{hosts: ["*.shop.example"]}]}`,
		"two certificates":    `ingress: {enabled: true, hosts: [a, b], tls: [{hosts: [a]}, {hosts: [b]}]}`,
		"one for all hosts":   `ingress: {enabled: true, hosts: [a], tls: [{secretName: shop-tls}]}`,
		"a Gateway's section": `httpRoute: {enabled: true, parentRefs: [{name: public, sectionName: https}]}`,
	} {
		t.Run(name, func(t *testing.T) { render(t, "roles: {gateway: {"+role+"}}") })
	}
}

func TestLongNamesStayDifferent(t *testing.T) {
	t.Parallel()
	const name = "fullnameOverride: a-name-that-is-much-longer-than-anybody-would-choose-"
	first, second := render(t, name+"a")[0], render(t, name+"b")[0]
	if first.name == second.name {
		t.Errorf("two releases have the object %s", first)
	}
}
