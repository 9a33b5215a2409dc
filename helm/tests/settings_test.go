package cqrsflow_test

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// The program rejects unknown settings, so every setting in the chart must be in docs/reference/configuration.md, which
// is generated from the program's definitions.
func TestSettingsExist(t *testing.T) {
	b, err := os.ReadFile("../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}

	keys := map[string]bool{}
	variables := map[string]bool{"GOMEMLIMIT": true, "CQRSFLOW_CONFIG": true, "PGSSLROOTCERT": true}
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z_.]+)` \\| `[^`]+` \\| `(CQRSFLOW_[A-Z_]+)`").
		FindAllStringSubmatch(string(b), -1) {
		keys[m[1]], variables[m[2]] = true, true
	}

	if len(keys) < 40 {
		t.Fatalf("only %d settings were found", len(keys))
	}

	for _, values := range []string{"", extreme, "kafka: {sasl: {mechanism: plain, username: u, existingSecret: s}}"} {
		objects := render(t, values)
		files := 0
		for _, o := range objects {
			c, ok := o.typed.(*corev1.ConfigMap)
			if !ok || c.Data["config.yaml"] == "" {
				continue
			}

			files++
			var config map[string]any
			if err := yaml.UnmarshalStrict([]byte(c.Data["config.yaml"]), &config); err != nil {
				t.Fatal(err)
			}

			for _, key := range leaves("", config) {
				if strings.HasPrefix(key, "log_partitions.") { // its value is a map with the names of logs
					key = "log_partitions"
				}

				if !keys[key] {
					t.Errorf("%s has the setting %s, which does not exist", o, key)
				}
			}
		}

		if files < 6 {
			t.Errorf("only %d files of settings were found", files)
		}

		for _, p := range pods(objects) {
			for _, e := range p.spec.Containers[0].Env {
				if !variables[e.Name] {
					t.Errorf("%s has the variable %s, which does not exist", p.of, e.Name)
				}
			}
		}
	}
}

// No pod is killed while it still writes checkpoints or leaves a group: the minimum grace period is the sleep before
// the stop plus the maximum time that the program takes to stop.
func TestTimeToStop(t *testing.T) {
	b, err := os.ReadFile("../../internal/base/lifecycle/group.go")
	if err != nil {
		t.Fatal(err)
	}

	each := regexp.MustCompile(`DefaultStopTimeout = (\d+) \* time\.Second`).FindSubmatch(b)
	names := regexp.MustCompile(`\[stageCount\]string\{([^}]+)\}`).FindSubmatch(b)
	if each == nil || names == nil {
		t.Fatal("internal/base/lifecycle/group.go has no stages, or no DefaultStopTimeout")
	}

	seconds, err := strconv.Atoi(string(each[1]))
	if err != nil {
		t.Fatal(err)
	}

	sleep := find[appsv1.Deployment](t, render(t),
		"shop-cqrsflow-api").Spec.Template.Spec.Containers[0].Lifecycle.PreStop.Sleep.Seconds
	enough := int(sleep) + seconds*len(strings.Split(string(names[1]), ","))
	for _, of := range []string{"defaults: ", "roles: {api: "} {
		for _, c := range []struct {
			given int
			taken bool
		}{{enough, true}, {enough - 1, false}} {
			values := fmt.Sprintf("%s{terminationGracePeriodSeconds: %d}%s",
				of, c.given, strings.Repeat("}", strings.Count(of, "{")))
			if _, err := texts(t, least, values); (err == nil) != c.taken {
				t.Errorf("%s: got the error %v, want accepted = %v", values, err, c.taken)
			}
		}
	}
}

// leaves returns the keys of all values, with dots between the levels.
func leaves(at string, m map[string]any) (out []string) {
	for _, k := range slices.Sorted(maps.Keys(m)) {
		path := strings.TrimPrefix(at+"."+k, ".")
		if below, ok := m[k].(map[string]any); ok {
			out = append(out, leaves(path, below)...)
			continue
		}

		out = append(out, path)
	}

	return out
}

// The chart has the same roles as the program.
func TestRolesExist(t *testing.T) {
	b, err := os.ReadFile("../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}

	m := regexp.MustCompile("Roles that this process runs. One of `(.*)`").FindSubmatch(b)
	if m == nil {
		t.Fatal("docs/reference/configuration.md has no setting roles")
	}

	want := strings.Split(string(m[1]), "`, `")
	slices.Sort(want)
	got := slices.Sorted(maps.Keys(load(t).Values["roles"].(map[string]any)))
	if !slices.Equal(got, want) {
		t.Errorf("the chart has the roles %v, the program %v", got, want)
	}
}

func TestProcessorsFollowByDefault(t *testing.T) {
	for values, want := range map[string]string{
		"":                                  "follow: true",
		"config: {processor: {workers: 2}}": "follow: true",
		"roles: {command: {config: {processor: {follow: false}}}}": "follow: false",
	} {
		config := find[corev1.ConfigMap](t, render(t, values), "shop-cqrsflow-command").Data["config.yaml"]
		if !strings.Contains(config, want) {
			t.Errorf("with the values %q, the settings lack %q:\n%s", values, want, config)
		}
	}
}
