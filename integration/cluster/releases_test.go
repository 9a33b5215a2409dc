//go:build full

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	gengo "google.golang.org/protobuf/cmd/protoc-gen-go/internal_gengo"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/pluginpb"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
)

const (
	// rebuildTime is how long the program takes for a rebuild.
	rebuildTime = 2 * time.Minute
	// maxWait limits each command, query and call of the subscriber, including its repetitions.
	maxWait = 45 * time.Second
	// maxRollback limits the time from the start of `helm rollback` until the last faulty pod has ended.
	maxRollback = 90 * time.Second
)

// Upgrades and a rollback need only Helm, and nobody waits for their rebuilds. Readers never see older data than
// before. The comment of internal/wallets describes the releases. Each subtest continues where the previous one ended.
func TestReleases(t *testing.T) {
	r := prepare(t)
	programs := map[int]string{}
	for number := 1; number <= 4; number++ {
		programs[number] = r.loadWallets(t, number)
	}

	load := newDeposits(t, r.kafka)
	r.args[slices.Index(r.args, "testdata/values.yaml")] = "testdata/wallets.yaml"
	r.args = append(r.args, "--set", "image.repository=wallets", "--values", harness.File(t, fmt.Sprintf(`
roles: {project: {extraEnv: [{name: REBUILD_TIME, value: %s}, {name: BANK_URL, value: "http://%s/"}]}}
networkPolicy: {extraEgress: [{ports: [{port: %d}]}]}`, rebuildTime, load.bank, load.bank.Port)))
	r.install(t)

	// The program's handlers are slow for this amount.
	history := r.Do(t, http.MethodPost, "/v1/wallets/history/deposit", `{"amount": 1000000}`, "Prefer: wait=60")
	require.Equal(t, http.StatusOK, history.Status, "%s", history)
	load.start(t, r.API)
	load.check(t)

	steps := []struct {
		name string
		run  func(*testing.T)
	}{
		{"a new field in an event and in the state", func(t *testing.T) { r.upgradeWallets(t, 2) }},
		{"a new field in an event, and a higher Index.Version", func(t *testing.T) { r.upgradeWallets(t, 3) }},
		{"a higher ListVersion, and a bug", func(t *testing.T) {
			r.upgradeWallets(t, 4)
			harness.AwaitMore(t, "the bug shows", 1, load.wrongCalls.Load)
		}},
		{"the rollback", func(t *testing.T) {
			r.rollBackWallets(t, 4)
			wrongCalls := load.wrongCalls.Load()
			load.awaitMore(t)
			assert.Equal(t, wrongCalls, load.wrongCalls.Load(), "the bug has outlived its pods")
		}},
	}
	for _, step := range steps {
		hasPassed := t.Run(step.name, func(t *testing.T) {
			defer load.check(t)
			step.run(t)
		})
		if !hasPassed {
			return
		}
	}

	load.stop()
	settings := append(r.Settings, "CQRSFLOW_PARTITIONS=2", "CQRSFLOW_COMMAND_RETENTION=720h")
	verified := harness.RunProgram(t, programs[3], settings, "", "verify")
	assert.Zero(t, verified.Code, "the read models differ from the log: %s", verified)
}

// upgradeWallets upgrades to a release, and waits until the pods of the previous one have ended.
func (r *release) upgradeWallets(t *testing.T, number int) {
	t.Helper()
	began := time.Now()
	args := []string{"upgrade", r.name, "--wait", "--set", fmt.Sprintf("image.tag=cluster-%d", number)}
	r.must(t, "helm", append(args, r.args...)...)
	took := time.Since(began)
	t.Logf("%s helm upgrade --wait took %.0f s", time.Now().Format(clock), took.Seconds())
	assert.Greater(t, took, rebuildTime, "the upgrade has rebuilt nothing")
	r.awaitEnd(t, number-1)
}

// rollBackWallets rolls a faulty release back, and waits until all pods of the previous one are ready.
func (r *release) rollBackWallets(t *testing.T, faulty int) {
	t.Helper()
	began := time.Now()
	r.must(t, "helm", "rollback", r.name)
	t.Logf("%s helm rollback, with its Job, took %.0f s", time.Now().Format(clock), time.Since(began).Seconds())
	r.awaitEnd(t, faulty)
	took := time.Since(began)
	t.Logf("the faulty pods had ended after %.0f s", took.Seconds())
	assert.LessOrEqual(t, took, maxRollback, "the faulty pods ran for too long")
	r.must(t, "kubectl", "rollout", "status", "deployment,statefulset", "--timeout=180s",
		"-l", "app.kubernetes.io/instance="+r.name)
}

// awaitEnd waits until a release of the program has no pods any more, not even ones that are stopping.
func (r *release) awaitEnd(t *testing.T, number int) {
	t.Helper()
	selector := fmt.Sprintf("app.kubernetes.io/instance=%s,app.kubernetes.io/version=cluster-%d", r.name, number)
	// `kubectl wait --for=delete` would also wait for the next pod of a StatefulSet, which has the same name.
	poll.Eventually(t, 2*harness.Timeout, "the pods of the previous image end", func() error {
		pods, err := r.run("", "kubectl", "get", "pods", "-l", selector, "-o", "name")
		if err == nil && pods != "" {
			err = fmt.Errorf("these still exist: %s", pods)
		}

		return err
	})
}

// loadWallets builds and loads the image of a release of internal/wallets, and returns the path of its program.
func (r *release) loadWallets(t *testing.T, number int) string {
	t.Helper()
	var laterFields []string
	if number < 2 {
		laterFields = append(laterFields, "Deposited.padding", "AccountState.padding")
	}
	if number < 3 {
		laterFields = append(laterFields, "Deposited.version")
	}

	generated, err := filepath.Abs("../../internal/testkit/schemas/cqrsflow/bench/v1/bench.pb.go")
	require.NoError(t, err)
	replacement := harness.File(t, generateWithout(t, benchv1.File_cqrsflow_bench_v1_bench_proto, laterFields))
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{generated: replacement}})
	require.NoError(t, err)

	return r.loadImage(t, fmt.Sprintf("wallets:cluster-%d", number), "-overlay="+harness.File(t, string(overlay)),
		fmt.Sprintf("-ldflags=-s -w -X main.linkedRelease=%d", number), "./internal/wallets")
}

// generateWithout returns the Go code of a schema without some fields, which are named like "Message.field".
func generateWithout(t *testing.T, file protoreflect.FileDescriptor, fields []string) string {
	t.Helper()
	schemas := appendWithImports(nil, file)
	for _, message := range schemas[len(schemas)-1].MessageType {
		message.Field = slices.DeleteFunc(message.Field, func(field *descriptorpb.FieldDescriptorProto) bool {
			return slices.Contains(fields, message.GetName()+"."+field.GetName())
		})
	}

	request := &pluginpb.CodeGeneratorRequest{FileToGenerate: []string{file.Path()}, ProtoFile: schemas}
	plugin, err := protogen.Options{}.New(request)
	require.NoError(t, err)
	code, err := gengo.GenerateFile(plugin, plugin.FilesByPath[file.Path()]).Content()
	require.NoError(t, err)
	return string(code)
}

// appendWithImports appends a file after its imports, which is the order that the generator needs.
func appendWithImports(
	schemas []*descriptorpb.FileDescriptorProto, file protoreflect.FileDescriptor,
) []*descriptorpb.FileDescriptorProto {
	isFile := func(schema *descriptorpb.FileDescriptorProto) bool { return schema.GetName() == file.Path() }
	if slices.ContainsFunc(schemas, isFile) {
		return schemas
	}

	for i := range file.Imports().Len() {
		schemas = appendWithImports(schemas, file.Imports().Get(i))
	}

	return append(schemas, protodesc.ToFileDescriptorProto(file))
}
