//go:build full

package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// scriptsEnv is the variable with the folder of up.sh, load.sh and down.sh.
const scriptsEnv = "CQRSFLOW_CLUSTER"

// requiredEnv is the variable with which CI makes tests fail instead of being skipped.
const requiredEnv = "CQRSFLOW_CLUSTER_REQUIRED"

// kubernetes is a running cluster that has the images and the servers.
type kubernetes struct {
	env []string
	// kafka, postgres and elasticsearch are addresses that this machine can reach, too.
	kafka, postgres, elasticsearch string
}

var started = sync.OnceValues(func() (*kubernetes, error) { return start(os.Getenv(scriptsEnv)) })

// up returns the cluster, and starts it if necessary.
func up(t *testing.T) *kubernetes {
	t.Helper()
	if os.Getenv(scriptsEnv) == "" {
		if os.Getenv(requiredEnv) != "" {
			t.Fatalf("%s is not set; it must name the folder of up.sh, load.sh and down.sh", scriptsEnv)
		}

		t.Skipf("needs Kubernetes: set %s to the folder of up.sh, load.sh and down.sh", scriptsEnv)
	}

	k, err := started()
	if err != nil {
		t.Fatal(err)
	}

	return k
}

func start(scripts string) (*kubernetes, error) {
	k := &kubernetes{env: os.Environ()}
	out, err := k.run("", filepath.Join(scripts, "up.sh"))
	if err != nil {
		return nil, err
	}

	m := regexp.MustCompile(`export KUBECONFIG=(\S+)(?: PATH=(\S+):\$PATH)?`).FindStringSubmatch(out)
	if m == nil {
		return nil, fmt.Errorf("up.sh did not print the path of the kubeconfig: %s", out)
	}

	helmDir, err := k.installHelm()
	if err != nil {
		return nil, err
	}

	path := os.Getenv("PATH")
	if m[2] != "" {
		path = m[2] + ":" + path
	}

	path = helmDir + ":" + path
	k.env = append(k.env, "KUBECONFIG="+m[1], "PATH="+path)
	if err := os.Setenv("PATH", path); err != nil { // exec searches this one
		return nil, err
	}

	if _, err := k.run("", "make", "-s", "-C", "../..", "image", "VERSION=cluster-1"); err != nil {
		return nil, err
	}

	if _, err := k.run("", filepath.Join(scripts, "load.sh"), "cqrsflow:cluster-1", "apache/kafka:4.4.0", "postgres:18",
		"docker.elastic.co/elasticsearch/elasticsearch:8.19.21"); err != nil {
		return nil, err
	}

	// The servers' pods do not meet the security level restricted, which Kubernetes enforces for all later pods.
	const level = "pod-security.kubernetes.io/enforce"
	if _, err := k.run("", "kubectl", "label", "namespace", "default", level+"-"); err != nil {
		return nil, err
	}

	if err := k.servers(); err != nil {
		return nil, err
	}

	_, err = k.run("", "kubectl", "label", "namespace", "default", level+"=restricted")
	return k, err
}

// installHelm builds the version of Helm that the chart's other tests use, and returns the program's folder.
func (k *kubernetes) installHelm() (string, error) {
	program, err := k.run("", "go", "-C", "../../helm/tests", "list", "-m", "-f", "{{.Path}}/cmd/helm@{{.Version}}",
		"helm.sh/helm/v4")
	if err != nil {
		return "", err
	}

	dir, err := filepath.Abs("../../dist/helm")
	if err != nil {
		return "", err
	}

	_, err = k.run("", "env", "GOBIN="+dir, "go", "install", program)
	return dir, err
}

// servers starts Kafka, PostgreSQL and Elasticsearch, and waits until they are ready.
func (k *kubernetes) servers() error {
	if _, err := k.run("", "kubectl", "apply", "-f", "testdata/services.yaml"); err != nil {
		return err
	}

	for service, into := range map[string]*string{
		"kafka":         &k.kafka,
		"postgres":      &k.postgres,
		"elasticsearch": &k.elasticsearch,
	} {
		ip, err := k.run("", "kubectl", "get", "service", service, "-o", "jsonpath={.spec.clusterIP}")
		if err != nil {
			return err
		}

		*into = ip
	}

	manifest, err := os.ReadFile("testdata/servers.yaml")
	if err != nil {
		return err
	}

	if _, err := k.run(strings.ReplaceAll(string(manifest), "KAFKA_ADDRESS", k.kafka), "kubectl", "apply", "-f",
		"-"); err != nil {
		return err
	}

	for _, name := range []string{"kafka", "postgres", "elasticsearch"} {
		if _, err := k.run("", "kubectl", "rollout", "status", "deployment/"+name, "--timeout=300s"); err != nil {
			return err
		}
	}

	return nil
}

// run runs a program with the cluster's environment and returns what it prints.
func (k *kubernetes) run(stdin string, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = k.env
	cmd.Stdin = strings.NewReader(stdin)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s%s", name, strings.Join(args, " "), err, out.String(), errs.String())
	}

	return strings.TrimSpace(out.String()), nil
}

func (k *kubernetes) must(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := k.run("", name, args...)
	if err != nil {
		t.Fatal(err)
	}

	return out
}

// release is an installation of the chart with a separate database, topics, indexes and namespace.
type release struct {
	*kubernetes
	harness.Target
	name string
	args []string
	// upgraded is the path of the program after an upgrade, or empty. Only that program can verify its read models.
	upgraded string
}

// install installs the chart with --wait: when it returns, every pod is ready.
func install(t *testing.T) *release {
	t.Helper()
	r := prepare(t)
	r.install(t)
	return r
}

func (r *release) install(t *testing.T) {
	t.Helper()
	began := time.Now()
	r.must(t, "helm",
		append([]string{"install", r.name, "--set", "image.tag=cluster-1", "--wait", "--timeout", "8m"}, r.args...)...)
	t.Logf("helm install --wait took %.0f s", time.Since(began).Seconds())
	r.find(t)
	r.awaitGateway(t)
}

// prepare creates the prerequisites of a release. When the test ends, the release and its prerequisites are removed.
func prepare(t *testing.T) *release {
	t.Helper()
	k := up(t)
	name := fmt.Sprintf("t%08x", rand.Uint32())
	r := &release{kubernetes: k, name: name}
	r.Postgres = harness.Database(t, "postgres://cqrsflow:cqrsflow@"+k.postgres+":5432/cqrsflow?sslmode=disable", name)
	r.Brokers, r.Prefix = k.kafka+":9092", name
	r.secrets(t)
	r.args = []string{
		"../../helm/cqrsflow", "--values", "testdata/values.yaml", "--set", "image.repository=cqrsflow",
		"--set", "prefix=" + name, "--set", "kafka.brokers={" + r.Brokers + "}",
	}
	t.Cleanup(func() {
		if t.Failed() {
			r.logDiagnostics(t)
		}

		if out, err := k.run("", "helm", "uninstall", name, "--wait"); err != nil {
			t.Log(out, err)
		}

		// Helm leaves the test's own objects, the volumes and the objects of hooks.
		const left = "secret,service,persistentvolumeclaim,job,configmap,serviceaccount,networkpolicy"
		if out, err := k.run("", "kubectl", "delete", left, "-l", "app.kubernetes.io/instance="+name); err != nil {
			t.Log(out, err)
		}
	})
	return r
}

// find looks up the gateway's address, and sets the variables for the command line.
func (r *release) find(t *testing.T) {
	t.Helper()
	address := r.must(t, "kubectl", "get", "service", r.name+"-cqrsflow-gateway", "-o", "jsonpath={.spec.clusterIP}")
	r.API = "http://" + address
	r.Settings = []string{
		"CQRSFLOW_ELASTICSEARCH_URL=http://" + r.elasticsearch + ":9200",
		"CQRSFLOW_PREFIX=" + r.name, "CQRSFLOW_KAFKA_BROKERS=" + r.Brokers,
		"CQRSFLOW_POSTGRES_URL=" + r.Postgres,
		"CQRSFLOW_SERVER=" + r.API, "CQRSFLOW_TOKEN=" + harness.Token, "CQRSFLOW_REPLICATION=1",
		"CQRSFLOW_PARTITIONS=4", "CQRSFLOW_COMMAND_RETENTION=24h",
	}
}

// awaitGateway waits until the gateway responds at its address.
func (r *release) awaitGateway(t *testing.T) {
	t.Helper()
	poll.Eventually(t, harness.Timeout, "kube-proxy routes to the new Service", func() error {
		c, err := net.DialTimeout("tcp", strings.TrimPrefix(r.API, "http://")+":80", time.Second)
		if err == nil {
			err = c.Close()
		}

		return err
	})
}

// secrets creates the Secrets that the values name. The release's label marks them for removal.
func (r *release) secrets(t *testing.T) {
	t.Helper()
	keys := t.TempDir()
	if made := harness.Run(t, nil, "", "keys", keys); made.Code != 0 {
		t.Fatalf("cannot create the keys: %s", made)
	}

	pem, err := filepath.Glob(filepath.Join(keys, "token-keys", "*.pem"))
	if err != nil || len(pem) != 1 {
		t.Fatalf("got the token keys %v, %v; want one file", pem, err)
	}

	_, wrappingKeys, _ := strings.Cut(harness.PersonalDataKeys, "=")

	// Pods reach PostgreSQL by name.
	url := strings.Replace(r.Postgres, "@"+r.postgres+":", "@postgres:", 1)
	for name, from := range map[string][]string{
		"cqrsflow-postgres":   {"--from-literal=url=" + url},
		"cqrsflow-operator":   {"--from-literal=token=" + harness.Token},
		"cqrsflow-principals": {"--from-file=keys=" + keys + "/principal-keys"},
		"cqrsflow-personal":   {"--from-literal=personal-data-keys=" + wrappingKeys},
		"cqrsflow-users":      {"--from-file=identity-keys=" + keys + "/identity-keys"},
		"cqrsflow-token-keys": {"--from-file=" + pem[0]},
	} {
		r.must(t, "kubectl", "delete", "secret", name, "--ignore-not-found")
		r.must(t, "kubectl", append([]string{"create", "secret", "generic", name}, from...)...)
		r.must(t, "kubectl", "label", "secret", name, "app.kubernetes.io/instance="+r.name)
	}
}

// pods returns the names of the release's pods that are not being deleted.
func (r *release) pods(t *testing.T) []string {
	t.Helper()
	out := r.must(t, "kubectl", "get", "pods", "-l", "app.kubernetes.io/instance="+r.name, "-o", "json")
	var list struct {
		Items []struct {
			Metadata struct {
				Name              string
				DeletionTimestamp string
			}
		}
	}
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		t.Fatal(err)
	}

	var names []string
	for _, p := range list.Items {
		if p.Metadata.DeletionTimestamp == "" {
			names = append(names, p.Metadata.Name)
		}
	}

	return names
}

// kill9 kills the process of a pod. The whole cluster runs on this machine. The kubelet then restarts the container in
// place.
func kill9(pod string) error {
	found, err := filepath.Glob("/proc/[0-9]*/environ")
	if err != nil {
		return err
	}

	for _, path := range found {
		environ, err := os.ReadFile(path)
		if err != nil || !strings.Contains("\x00"+string(environ), "\x00HOSTNAME="+pod+"\x00") {
			continue // most of them have ended, or belong to other users
		}

		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		if err != nil {
			return err
		}

		if exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)); err != nil || filepath.Base(exe) != "cqrsflow" {
			continue
		}

		return syscall.Kill(pid, syscall.SIGKILL)
	}

	return nil // it was just killed, and has not been restarted yet
}

// logDiagnostics logs the pods, their logs and the Kubernetes events after a failure.
func (r *release) logDiagnostics(t *testing.T) {
	for _, args := range [][]string{
		{"get", "pods,jobs", "-o", "wide"},
		{"get", "events", "--sort-by=.lastTimestamp"},
		{"logs", "-l", "app.kubernetes.io/instance=" + r.name, "--tail=30", "--prefix"},
	} {
		out, err := r.run("", "kubectl", args...)
		if len(out) > 12<<10 {
			out = out[len(out)-12<<10:]
		}

		t.Logf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}
