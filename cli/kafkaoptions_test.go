//go:build integration || full

package cli

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func shopWithKafkaOptions(options ...kgo.Opt) (*program.Program, error) {
	return program.New(append(allParts(), KafkaOptions(options...))...)
}

func TestKafkaOptionsLogIn(t *testing.T) {
	t.Parallel()
	requireLogin := []kfake.Opt{kfake.EnableSASL(), kfake.Superuser("PLAIN", "shop", "secret")}

	t.Run("the subcommands work with the options", func(t *testing.T) {
		prog, err := shopWithKafkaOptions(kgo.SASL(plain.Auth{User: "shop", Pass: "secret"}.AsMechanism()))
		require.NoError(t, err)

		newTestSystem(t, prog, requireLogin...).runLifecycle()
	})

	t.Run("the brokers reject a program without them", func(t *testing.T) {
		printed := newTestSystem(t, shop(), requireLogin...).run(1, "topology", "apply")

		require.Contains(t, printed, "kafka.sasl.mechanism")
	})
}

func TestKafkaOptionsDoNotApplyToDev(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)
	prog, err := shopWithKafkaOptions(kgo.DialTLS())
	require.NoError(t, err)
	system := &testSystem{t: t, program: prog}
	dir := t.TempDir()

	ctx, stop := context.WithCancel(t.Context())
	printed := newOutput()
	dev := &running{t: t, stdout: printed, stderr: printed, ended: make(chan int, 1)}
	go func() { dev.ended <- commandLine.Run(ctx, system.env(printed, devArgs(dir)...)) }()
	defer dev.wait()
	defer stop()
	dev.await("is ready")

	system.run(0, "publish", "order/o-1", "place", orderOfOneCD, "--data", dir)

	// A backup of a stopped dev starts the embedded Kafka itself.
	stop()
	dev.wait()
	system.run(0, "backup", filepath.Join(t.TempDir(), "backup"), "--data", dir)
}

func TestKafkaOptionsAreValidated(t *testing.T) {
	for want, option := range map[string]kgo.Opt{
		"use the setting kafka.brokers":  kgo.SeedBrokers("kafka:9092"),
		"producing, consuming or groups": kgo.ConsumerGroup("mine"),
	} {
		t.Run(want, func(t *testing.T) {
			_, err := shopWithKafkaOptions(option)

			require.ErrorContains(t, err, want)
		})
	}
}
