//go:build full

package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// The CronJob adds an increment to its volume every minute, under load and at the security level restricted.
func TestBackup(t *testing.T) {
	r := prepare(t)
	claim := fmt.Sprintf(`{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": %[1]q, "labels": {"app.kubernetes.io/instance": %[1]q}},
		"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}`, r.name)
	if _, err := r.run(claim, "kubectl", "apply", "-f", "-"); err != nil {
		t.Fatal(err)
	}

	r.args = append(r.args, "--set", "backup.schedule=* * * * *", "--set", "backup.existingClaim="+r.name)
	r.install(t)
	defer r.load(t).stop()
	poll.Eventually(t, 2*harness.Timeout, "a later increment has events", func() error {
		out, err := r.run("", "kubectl", "logs", "-l",
			"app.kubernetes.io/component=backup,app.kubernetes.io/instance="+r.name)
		if err == nil && !regexp.MustCompile(`(?m)^[2-9] +\S+Z +[1-9]`).MatchString(out) {
			err = errors.New(out)
		}

		return err
	})
	r.must(t, "kubectl", "delete", "cronjob", r.name+"-cqrsflow-backup") // its pods would keep the claim
}
