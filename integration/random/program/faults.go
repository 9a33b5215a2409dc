package main

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/app"
)

// hasDefect reports whether the test wants the credits of an account to fail.
func hasDefect(tenant string, account event.StreamID) bool {
	_, err := os.Stat(bank.DefectFile(os.Getenv(bank.DefectsEnv), tenant, string(account)))
	return err == nil
}

// wrongClock lets the test change the clock of this process.
func wrongClock() cqrsflow.Part {
	return app.FeaturePart[cqrsflow.Part](app.Feature{
		Name: "clock",
		Start: func(p *app.Process) error {
			p.Clock.Local = readClock
			return nil
		},
	})
}

func readClock() time.Time {
	// Without the file, or while it is being written, the offset is zero.
	text, _ := os.ReadFile(os.Getenv(bank.ClockEnv))
	offset, _ := time.ParseDuration(string(text))
	return time.Now().Add(offset)
}

// dialKafkaProxy connects to the proxy with which the test cuts this process off from Kafka.
func dialKafkaProxy(ctx context.Context, network, _ string) (net.Conn, error) {
	var dialer net.Dialer
	return dialer.DialContext(ctx, network, os.Getenv(bank.KafkaProxyEnv))
}
