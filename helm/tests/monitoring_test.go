package cqrsflow_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

var metricName = regexp.MustCompile(`\bcqrsflow_[a-z_]+`)

// metrics returns the names of all metrics that the program registers.
func metrics(t *testing.T) map[string]bool {
	t.Helper()
	out := map[string]bool{}
	for _, file := range []string{
		"producer/server/metrics.go",
		"producer/server/disk.go",
		"producer/server/backlog.go",
		"producer/server/stores.go",
		"consumers/server/collector.go",
		"consumers/server/metrics.go",
		"internal/app/metrics.go",
		"auth/accounts/mails.go",
		"gateway/gateway.go",
		"gateway/sharedlimits.go",
		"internal/app/workers.go",
		"consumers/connectors/inbound/internal/engine/metrics.go",
		"extras/personaldata/internal/keystore/health.go",
		"internal/http/ops/health.go",
	} {
		b, err := os.ReadFile(filepath.Join("../..", file))
		if err != nil {
			t.Fatal(err)
		}

		for _, m := range regexp.MustCompile(`"(cqrsflow_[a-z_]+)"`).FindAllSubmatch(b, -1) {
			name := string(m[1])
			out[name] = true
			for _, suffix := range []string{"_bucket", "_sum", "_count"} {
				out[name+suffix] = true
			}
		}
	}

	if len(out) < 20 {
		t.Fatalf("only %d metrics were found", len(out))
	}

	return out
}

// Every alert uses existing metrics and has a runbook. An alert on a missing metric never fires, and an alert without a
// runbook leaves the operator without instructions.
func TestAlerts(t *testing.T) {
	known := metrics(t)
	r := find[prometheusRule](t, render(t, extreme, "fullnameOverride: x"), "x")
	rules := r.Spec.Groups[0].Rules
	if len(rules) < 9 {
		t.Errorf("there are %d alerts", len(rules))
	}

	index, err := os.ReadFile("../../docs/runbook/README.md")
	if err != nil {
		t.Fatal(err)
	}

	for _, a := range rules {
		names := metricName.FindAllString(a.Expr, -1)
		if len(names) == 0 {
			t.Errorf("%s uses no metric", a.Alert)
		}

		for _, n := range names {
			if !known[n] {
				t.Errorf("%s uses %s, which does not exist", a.Alert, n)
			}
		}

		if a.Labels["severity"] == "" || a.Annotations["summary"] == "" ||
			strings.Contains(a.Annotations["summary"], "<no value>") {
			t.Errorf("%s: got %v %v, want a severity and a complete summary", a.Alert, a.Labels, a.Annotations)
		}

		page := filepath.Base(a.Annotations["runbook_url"])
		b, err := os.ReadFile(filepath.Join("../../docs/runbook", page))
		if err != nil {
			t.Errorf("%s has no runbook: %v", a.Alert, err)
		} else if !strings.Contains(string(b), a.Alert) {
			t.Errorf("docs/runbook/%s does not name %s", page, a.Alert)
		}

		if !regexp.MustCompile("(?m)^\\|.*`" + a.Alert + "`.*\\(" + regexp.QuoteMeta(page) + "\\)").
			Match(index) {
			t.Errorf("the table in docs/runbook/README.md lacks %s with %s", a.Alert, page)
		}
	}
}

func TestAlertsAreInstalledIfTheClusterHasTheOperator(t *testing.T) {
	const scraped = "networkPolicy: {opsFrom: [{podSelector: {}}]}"
	const off = "monitoring: {serviceMonitor: {enabled: false}, rules: {enabled: false}}"
	operator := cluster{
		apis: []string{"monitoring.coreos.com/v1/ServiceMonitor", "monitoring.coreos.com/v1/PrometheusRule"},
	}
	for name, c := range map[string]struct {
		cluster cluster
		values  string
		want    bool
	}{
		"with the operator": {operator, scraped, true},
		"without it":        {cluster{}, scraped, false},
		"turned off":        {operator, off, false},
	} {
		files, err := c.cluster.texts(t, least, c.values)
		if err != nil {
			t.Fatal(err)
		}

		for _, text := range []string{"kind: ServiceMonitor", "alert: CqrsflowDeadLetters", "alert: CqrsflowNoPods"} {
			if got := strings.Contains(files["cqrsflow/templates/monitoring.yaml"], text); got != c.want {
				t.Errorf("%s: the manifests contain %q: %t, want %t", name, text, got, c.want)
			}
		}
	}

	if _, err := operator.texts(t, least); err == nil || !strings.Contains(err.Error(), "networkPolicy.opsFrom") {
		t.Errorf("got %v, want an error about the network policy, which blocks Prometheus", err)
	}
}

// A role without pods has no series. For every role that must have pods, the alert expects the series that the
// ServiceMonitor creates.
func TestNoPods(t *testing.T) {
	const watched = "monitoring: {serviceMonitor: {enabled: true}, rules: {enabled: true}}\nnetworkPolicy: " +
		"{opsFrom: [{podSelector: {}}]}\n"
	expr := func(objects []object) string {
		for _, a := range find[prometheusRule](t, objects, "shop-cqrsflow").Spec.Groups[0].Rules {
			if a.Alert == "CqrsflowNoPods" {
				return a.Expr
			}
		}

		return ""
	}
	objects := render(t, watched,
		"roles: {react: {replicas: 0}, project: {replicas: 0}, api: {autoscaling: {type: hpa}}}")
	m := find[serviceMonitor](t, objects, "shop-cqrsflow")
	var want []string
	for _, o := range objects { // sorted by names within a file
		s, ok := o.typed.(*corev1.Service)
		if !ok || !matches(m.Spec.Selector, s.Labels) || strings.Contains(o.name, "react") ||
			strings.Contains(o.name, "project") {
			continue
		}

		series := `cqrsflow_ready{namespace="prod"`
		for _, l := range m.Spec.TargetLabels {
			series += "," + regexp.MustCompile(`[^a-zA-Z0-9_]`).ReplaceAllString(l, "_") + `="` + s.Labels[l] + `"`
		}

		want = append(want, "absent("+series+"})")
	}

	if got := expr(objects); got != strings.Join(want, " or ") || len(want) != 3 {
		t.Errorf("the alert expects\n%s\nwant\n%s", got, strings.Join(want, "\n"))
	}

	if got := expr(render(t, "monitoring: {rules: {enabled: true}}")); got != "" {
		t.Errorf("without a ServiceMonitor, the alert expects labels that may not exist: %s", got)
	}
}

// Each alert fires in its main case, according to Prometheus' own tool, if it is installed.
func TestAlertsFire(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		if os.Getenv("CQRSFLOW_INTEGRATION") == "require" {
			t.Fatal("CQRSFLOW_INTEGRATION=require, but promtool is not in PATH")
		}

		t.Skip("promtool is not in PATH")
	}

	dir := t.TempDir()
	rules, err := yaml.Marshal(find[prometheusRule](t,
		render(t, "monitoring: {serviceMonitor: {enabled: true}, rules: {enabled: true}}\nnetworkPolicy: {opsFrom: "+
			"[{podSelector: {}}]}"), "shop-cqrsflow").Spec)
	if err != nil {
		t.Fatal(err)
	}

	cases, err := os.ReadFile("testdata/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}

	for name, b := range map[string][]byte{"rules.yaml": rules, "alerts.yaml": cases} {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", filepath.Join(dir, "alerts.yaml")).
		CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// If a counter's series begins with its first count, its increase is 0. Alerts on counters of rare events must
// therefore check for new series, too.
func TestAlertsSeeFirstCounts(t *testing.T) {
	for _, a := range find[prometheusRule](t, render(t, extreme, "fullnameOverride: x"), "x").Spec.Groups[0].Rules {
		for _, m := range regexp.MustCompile(`increase\((cqrsflow_[a-z_]+_total)\[(\w+)\]\)`).
			FindAllStringSubmatch(a.Expr, -1) {
			if fresh := m[1] + " unless " + m[1] + " offset " + m[2]; !strings.Contains(a.Expr, fresh) {
				t.Errorf("%s lacks (%s)", a.Alert, fresh)
			}
		}
	}
}

func TestDashboard(t *testing.T) {
	known := metrics(t)
	c := find[corev1.ConfigMap](t, render(t, "monitoring: {dashboard: {enabled: true}}"), "shop-cqrsflow-dashboard")
	if c.Labels["grafana_dashboard"] != "1" {
		t.Errorf("Grafana does not find the dashboard: %v", c.Labels)
	}

	var d struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(c.Data["cqrsflow.json"]), &d); err != nil {
		t.Fatal(err)
	}

	shown := map[string]bool{}
	for _, p := range d.Panels {
		for _, target := range p.Targets {
			for _, n := range metricName.FindAllString(target.Expr, -1) {
				shown[n] = true
				if !known[n] {
					t.Errorf("%s shows %s, which does not exist", p.Title, n)
				}
			}
		}
	}

	if len(shown) < 15 || !shown["cqrsflow_gateway_request_seconds_bucket"] {
		t.Errorf("only %d metrics are shown: %v", len(shown), shown)
	}
}

func TestServiceMonitor(t *testing.T) {
	objects := render(t, extreme, "fullnameOverride: x")
	m := find[serviceMonitor](t, objects, "x")
	found := 0
	for _, o := range objects {
		if s, ok := o.typed.(*corev1.Service); ok && matches(m.Spec.Selector, s.Labels) {
			found++
			if s.Spec.Ports[0].Name != m.Spec.Endpoints[0].Port {
				t.Errorf("%s has no port %s", o, m.Spec.Endpoints[0].Port)
			}
		}
	}

	if found != 7 {
		t.Errorf("it selects %d Services, want one for each of the 7 roles", found)
	}
}
