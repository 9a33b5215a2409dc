package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// hasDefect reports whether the test wants the credits of an account to fail.
func hasDefect(tenant string, account event.StreamID) bool {
	_, err := os.Stat(bank.DefectFile(os.Getenv(bank.DefectsEnv), tenant, string(account)))
	return err == nil
}

// wrongClock lets the test change the clock of this process.
func wrongClock() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name: "clock",
		Override: func(host *process.Host) error {
			host.Clock.Local = readClock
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

// shortWindow lets the test choose a deduplication window that is shorter than the settings allow.
func shortWindow() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name: "window",
		Override: func(host *process.Host) (err error) {
			if age := os.Getenv(bank.WindowEnv); age != "" {
				host.Settings.Processor.DedupAge, err = time.ParseDuration(age)
			}

			return err
		},
	})
}

// dialKafkaProxy connects to a broker through the proxy with which the test watches and delays this process's requests.
func dialKafkaProxy(ctx context.Context, network, broker string) (net.Conn, error) {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, network, os.Getenv(bank.KafkaProxyEnv))
	if err != nil {
		return nil, err
	}

	if _, err := fmt.Fprintln(conn, broker); err != nil {
		return nil, errors.Join(err, conn.Close())
	}

	return conn, nil
}
