package cqrsflow_test

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"
)

// The image runs as the same user as in the chart, and has no base image that needs patches.
func TestImage(t *testing.T) {
	b, err := os.ReadFile("../../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}

	c := find[appsv1.Deployment](t, render(t), "shop-cqrsflow-api").Spec.Template.Spec.SecurityContext
	for _, want := range []string{
		"\nFROM scratch\n", fmt.Sprintf("\nUSER %d:%d\n", *c.RunAsUser, *c.RunAsGroup),
		"\nENTRYPOINT [\"/cqrsflow\"]\n", "\nENV PATH=/ ", `VOLUME ["/data", "/tmp"]`,
	} {
		if !strings.Contains(string(b), want) {
			t.Errorf("the Dockerfile lacks %q", want)
		}
	}
}

// compose.yaml has every role of the chart with the same restricted privileges, and uses the server images that the
// README names.
func TestCompose(t *testing.T) {
	b, err := os.ReadFile("../../compose.yaml")
	if err != nil {
		t.Fatal(err)
	}

	var file struct {
		Services map[string]struct {
			Image       string            `json:"image"`
			Environment map[string]string `json:"environment"`
			Command     []string          `json:"command"`
			ReadOnly    bool              `json:"read_only"`
			CapDrop     []string          `json:"cap_drop"`
			Health      struct {
				Test []string `json:"test"`
			} `json:"healthcheck"`
		} `json:"services"`
	}
	if err := yaml.Unmarshal(b, &file); err != nil {
		t.Fatal(err)
	}

	for _, role := range slices.Sorted(maps.Keys(load(t).Values["roles"].(map[string]any))) {
		s := file.Services[role]
		if len(s.Command) < 3 || !slices.Equal(s.Command[:2], []string{"serve", "--roles"}) ||
			!slices.Contains(strings.Split(s.Command[2], ","), role) || !s.ReadOnly ||
			!slices.Equal(s.CapDrop, []string{"ALL"}) ||
			!slices.Equal(s.Health.Test, []string{"CMD", "/cqrsflow", "ready"}) {
			t.Errorf("%s: unexpected service in compose.yaml: %+v", role, s)
		}

		if hosts := s.Environment["CQRSFLOW_HTTP_HOSTS"]; !strings.Contains(hosts, role) {
			t.Errorf("%s: got the hosts %q, want a list with the service's name", role, hosts)
		}
	}

	if got := file.Services["migrate"].Command; !slices.Equal(got, []string{"migrate"}) {
		t.Errorf("the service migrate runs %v, want migrate, which also creates the topics", got)
	}

	contributing, err := os.ReadFile("../../CONTRIBUTING.md")
	if err != nil {
		t.Fatal(err)
	}

	for _, server := range []string{"kafka", "postgres", "elasticsearch"} {
		s := file.Services[server]
		if !strings.Contains(string(contributing), "`"+s.Image+"`") || len(s.Health.Test) == 0 {
			t.Errorf("%s: %+v; it needs a health check and the image that CONTRIBUTING.md names", server, s)
		}
	}
}
