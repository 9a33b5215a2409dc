package inbound

import (
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// doctor implements app.Feature.Doctor. It checks that each topic exists and may be read.
func doctor(ctx context.Context, process *app.Process) (string, error) {
	const subject = "inbound topics"
	if !process.Has(role) || !process.Settings.Has("kafka.brokers") {
		return "", nil
	}

	client, err := subcommand.Kafka(process.Settings)
	if err != nil {
		return subject, err
	}
	defer client.Close()

	var problems []error
	for _, spec := range app.Items[Spec](process.Program) {
		if err := spec.checkForeign(process.Settings.General.Prefix); err != nil {
			problems = append(problems, err)
			continue
		}

		if _, err := foreigntopic.Describe(ctx, client, spec.Topic, foreigntopic.Read); err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", spec.Name, err))
		}
	}

	return subject, errors.Join(problems...)
}
