//go:build integration || full

package cli

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestMissingRequiredRequestIsNamed(t *testing.T) {
	expectRefusal := func(t *testing.T, key kmsg.Key, latest int16, want string) {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(key.Int16(), latest)
		system := newTestSystem(t, shop(), kfake.MaxVersions(versions))

		require.Contains(t, system.run(1, "doctor", "--roles", "command"), want)
		require.Contains(t, system.run(1, "serve", "--roles", "command"), want)
	}

	for _, request := range kafkaclient.Requests {
		if request.Need != kafkaclient.Required {
			continue
		}

		name := request.Key.Name()
		t.Run(name+" is hidden", func(t *testing.T) {
			expectRefusal(t, request.Key, hiddenVersion, "the request "+name)
		})
		if request.MinVersion > 0 {
			t.Run(name+" is too old", func(t *testing.T) {
				want := fmt.Sprintf("version %d of the request %s", request.MinVersion, name)
				expectRefusal(t, request.Key, request.MinVersion-1, want)
			})
		}
	}
}

func TestTopologyApplyNamesTheMissingRequest(t *testing.T) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.CreateTopics.Int16(), hiddenVersion)
	system := newTestSystem(t, shop(), kfake.MaxVersions(versions))

	require.Contains(t, system.run(2, "topology", "apply"), "they lack the request CreateTopics")
}

func TestDoctorWarnsOfOneRack(t *testing.T) {
	system := newTestSystem(t, shop()) // All simulated brokers are in the same rack.
	const warning = "warning: the running brokers name only one rack"

	require.Contains(t, system.run(1, "doctor", "--roles", "command"), warning, "before the topics exist")
	system.run(0, "topology", "apply")
	require.Contains(t, system.run(0, "doctor", "--roles", "command"), warning)
}

func TestRequiredRequestsAreEnough(t *testing.T) {
	t.Parallel()
	latest := kversion.Stable()
	minimum := new(kversion.Versions)
	var losses []string
	for _, request := range kafkaclient.Requests {
		if request.Need == kafkaclient.Optional {
			latest.SetMaxKeyVersion(request.Key.Int16(), hiddenVersion)
			losses = append(losses, request.Key.Name()+"; without it, "+request.Loss)
		} else {
			minimum.SetMaxKeyVersion(request.Key.Int16(), request.MinVersion)
		}
	}

	for name, versions := range map[string]*kversion.Versions{"latest versions": latest, "minimum versions": minimum} {
		t.Run(name, func(t *testing.T) {
			// Creating the topics takes an optional request, so the requests are hidden only after a restart.
			disk := kfake.DataDir(t.TempDir())
			complete := newTestSystem(t, shop(), disk)
			complete.run(0, "topology", "apply")
			complete.cluster.Close()
			system := newTestSystem(t, shop(), disk, kfake.MaxVersions(versions))

			diagnosis := system.run(0, "doctor", "--roles", "command")
			log := system.servePurchase()

			for _, loss := range losses {
				require.Contains(t, diagnosis, loss)
				require.Contains(t, log, loss)
			}
		})
	}
}

func TestOnlyListedRequestsAreSent(t *testing.T) {
	t.Parallel()
	system := newTestSystem(t, shop())
	var sent sync.Map
	system.cluster.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		sent.Store(kmsg.Key(request.Key()).Name(), true)
		return nil, nil, false
	})

	system.runLifecycle()

	var listed []string
	for _, request := range kafkaclient.Requests {
		listed = append(listed, request.Key.Name())
	}

	_, sawCommit := sent.Load(kmsg.EndTxn.Name())
	require.True(t, sawCommit, "the test must see the requests of the roles")
	for name := range sent.Range {
		require.Contains(t, listed, name, "add the request to kafkaclient.Requests")
	}
}

// hiddenVersion makes SetMaxKeyVersion remove a request.
const hiddenVersion = -1

const orderOfOneCD = `{"customer":"ada","lines":[{"sku":"cd","quantity":1,"total":{"amount":"2.00","currency":"USD"}}]}`

// testSystem runs the subcommands of a program. newTestSystem also starts brokers for it.
type testSystem struct {
	t       *testing.T
	program *program.Program
	cluster *kfake.Cluster
	environ []string
}

func newTestSystem(t *testing.T, prog *program.Program, options ...kfake.Opt) *testSystem {
	t.Helper()
	noDelay := kfake.BrokerConfigs(map[string]string{"group.initial.rebalance.delay.ms": "0"})
	cluster, err := kfake.NewCluster(slices.Concat(options, []kfake.Opt{kfake.NumBrokers(1), noDelay})...)
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	kafkaserver.LimitByPartition(cluster)

	environ := []string{
		"CQRSFLOW_KAFKA_BROKERS=" + cluster.ListenAddrs()[0],
		"CQRSFLOW_DATA=" + t.TempDir(),
		"CQRSFLOW_OPS_ADDR=127.0.0.1:0",
		"CQRSFLOW_POLICY_MODE=off",
		"CQRSFLOW_PARTITIONS=1",
		"CQRSFLOW_REPLICATION=1",
		"CQRSFLOW_BY=on-call",
	}
	return &testSystem{t: t, program: prog, cluster: cluster, environ: environ}
}

func (s *testSystem) env(printed *output, args ...string) *cmdline.Env {
	return &cmdline.Env{
		Program: s.program,
		Args:    args,
		Environ: s.environ,
		Stdin:   strings.NewReader(""),
		Stdout:  printed,
		Stderr:  printed,
	}
}

// run runs a subcommand, checks its exit code, and returns everything that it has printed.
func (s *testSystem) run(wantCode int, args ...string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	printed := newOutput()
	code := commandLine.Run(ctx, s.env(printed, args...))
	require.Equal(s.t, wantCode, code, "exit code of %v, which printed:\n%s", args, printed)
	return printed.String()
}

// servePurchase runs the roles until a purchase has passed the processor, a reactor and a projection. It returns the
// log of the roles.
func (s *testSystem) servePurchase() string {
	t := s.t
	t.Helper()
	testmode.RequireServers(t)
	db, err := pgserver.Start(t.Context(), pgserver.Config{DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer func() { _ = db.Close() }()

	return s.servePurchaseOn(db.URL())
}

// servePurchaseOn is like servePurchase, with an existing database.
func (s *testSystem) servePurchaseOn(postgresURL string) string {
	t := s.t
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	log := newOutput()
	roles := &server{running: &running{t: t, stdout: log, stderr: newOutput(), ended: make(chan int, 1)}}
	env := s.env(log, "serve", "--roles", "command,react,project,api", "--http", "127.0.0.1:0",
		"--postgres-url", postgresURL, "--log-format", "json", "--token", "the-token-of-the-operator")
	go func() { roles.ended <- commandLine.Run(ctx, env) }()
	defer func() {
		cancel()
		roles.wait()
		if t.Failed() {
			t.Log(log)
		}
	}()

	roles.await(`"msg":"started"`)
	roles.ops = regexp.MustCompile(`"ops":"([^"]+)"`).FindStringSubmatch(log.String())[1]
	poll.Within(t, time.Minute, "the roles are ready", roles.serving)

	s.run(0, "publish", "order/o-1", "place", orderOfOneCD)
	s.run(0, "publish", "order/o-1", "pay")
	poll.Within(t, time.Minute, "the customer's row has the purchase", func() bool {
		return recorded(t, postgresURL) == 1
	})
	return log.String()
}

// runLifecycle creates the system, uses it, backs it up and restores it.
func (s *testSystem) runLifecycle() {
	s.t.Helper()
	s.run(0, "topology", "apply")
	s.run(0, "doctor", "--roles", "command")
	s.servePurchase()
	s.run(0, "topology", "verify")

	backupDir := filepath.Join(s.t.TempDir(), "backup")
	s.run(0, "backup", backupDir, "--without-accounts") // these settings have no PostgreSQL
	s.run(0, "restore", backupDir, "--prefix", "restored")
}
