//go:build full

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Kubernetes reports a missing Secret, and /readyz reports a missing server or topic. The release becomes ready once
// all its dependencies exist, without a restart or another install.
func TestMissing(t *testing.T) {
	r := prepare(t)
	secret := r.must(t, "kubectl", "get", "secret", "cqrsflow-postgres", "-o", "json")
	r.must(t, "kubectl", "delete", "secret", "cqrsflow-postgres")
	// These servers' names do not exist yet. Later, Services with these names are created for the running servers.
	absent := func(server string) string { return r.name + "-" + server }
	args := append([]string{"install", r.name, "--set", "image.tag=cluster-1"}, r.args...)
	r.must(t, "helm", append(args, "--set", "topics.apply=false", "--set", "kafka.brokers={"+absent("kafka")+":9092}",
		"--set", "elasticsearch.urls={http://"+absent("elasticsearch")+":9200}")...)
	r.find(t)

	poll.Eventually(t, harness.Timeout, "the Secret is named", func() error {
		const why = `{range .items[*]}{.status.containerStatuses[*].state.waiting.message}{"\n"}{end}`
		out, err := r.run("", "kubectl", "get", "pods", "-l", r.component("api"), "-o", "jsonpath="+why)
		if err == nil && !strings.Contains(out, `secret "cqrsflow-postgres" not found`) {
			err = fmt.Errorf("the pods wait for: %s", out)
		}

		return err
	})
	r.recreate(t, secret)

	r.awaitNotReady(t, "api", absent("kafka"))
	r.serve(t, "kafka", absent("kafka"), 9092)
	r.awaitNotReady(t, "api", r.name+".order.")
	r.Must(t, "topology", "apply")
	// The index is optional: while Elasticsearch is missing, PostgreSQL serves searches.
	for _, role := range []string{
		"statefulset/" + r.name + "-cqrsflow-command",
		"deployment/" + r.name + "-cqrsflow-api",
		"deployment/" + r.name + "-cqrsflow-project",
	} {
		r.must(t, "kubectl", "rollout", "status", role, "--timeout=180s")
	}

	r.serve(t, "elasticsearch", absent("elasticsearch"), 9200)
	r.awaitGateway(t)
	r.Must(t, "smoke")
}

func (r *release) component(role string) string {
	return "app.kubernetes.io/instance=" + r.name + ",app.kubernetes.io/component=" + role
}

// recreate creates a deleted object again, as it was.
func (r *release) recreate(t *testing.T, object string) {
	t.Helper()
	var o map[string]any
	if err := json.Unmarshal([]byte(object), &o); err != nil {
		t.Fatal(err)
	}

	meta := o["metadata"].(map[string]any)
	delete(meta, "resourceVersion")
	delete(meta, "uid")
	text, err := json.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}

	if _, err := r.run(string(text), "kubectl", "create", "-f", "-"); err != nil {
		t.Fatal(err)
	}
}

// serve gives a server another name, with a Service.
func (r *release) serve(t *testing.T, server, name string, port int) {
	t.Helper()
	manifest := fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {name: %s, labels: "+
		"{app.kubernetes.io/instance: %s}}, spec: {selector: {app: %s}, ports: [{port: %d}]}}",
		name, r.name, server, port)
	if _, err := r.run(manifest, "kubectl", "apply", "-f", "-"); err != nil {
		t.Fatal(err)
	}
}

// awaitNotReady waits until /readyz of every pod of a role reports the missing dependency.
func (r *release) awaitNotReady(t *testing.T, role, missing string) {
	t.Helper()
	lastBody := ""
	poll.Eventually(t, harness.Timeout, role+" names "+missing, func() error {
		out, err := r.run("", "kubectl", "get", "pods", "-l", r.component(role), "-o",
			"jsonpath={.items[*].status.podIP}")
		if err != nil {
			return err
		}
		if out == "" {
			return fmt.Errorf("no pod has an address")
		}

		for ip := range strings.FieldsSeq(out) {
			a, err := harness.Request(t.Context(), http.MethodGet, "http://"+ip+":9080/readyz", "")
			switch {
			case err != nil:
				return err
			case a.Status != http.StatusServiceUnavailable || !strings.Contains(string(a.Body), missing):
				return fmt.Errorf("/readyz returned %s", a)
			}

			lastBody = string(a.Body)
		}

		return nil
	})
	t.Logf("%s: %s", role, lastBody)
}
