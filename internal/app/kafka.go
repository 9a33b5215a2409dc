package app

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/schema/evolution"
)

// KafkaOptions is the item of a part that adds options to the Kafka clients. See [ItemPart].
type KafkaOptions []kgo.Opt

// connectKafka creates the Kafka client that the roles share for administrative requests.
func (p *Process) connectKafka(context.Context) error {
	client, err := kafkaclient.New(p.Kafka...)
	if err != nil {
		return err
	}

	p.Group.Defer("Kafka connections", client.Close)
	p.Client = client
	p.admin = kadm.NewClient(client)
	p.consumers.Client = client
	p.consumers.Kafka = p.admin
	p.consumers.States = consumerstate.New(client, p.Kafka, p.Settings.General.Prefix)
	p.consumers.Operations = operations.New(client, p.Kafka, p.Settings.General.Prefix)
	p.Group.Go(lifecycle.Last, "members of consumer groups", func(ctx context.Context) error {
		return p.members.Run(ctx, client)
	})
	return nil
}

// checkTopics verifies the topics before any role starts. The "command" role then keeps watching their retention.
func (p *Process) checkTopics(ctx context.Context) error {
	check := deployment.TopicCheck{
		Settings: p.Settings,
		Logs:     p.Program.Logs,
		Config:   p.Program.TopologyConfig(p.Settings),
		Topics:   p.Program.Topology(p.Client, p.Settings),
		Admin:    p.admin,
		Local:    p.Local,
		Log:      p.Log,
	}
	if p.Restore != nil {
		if err := p.Restore(ctx); err != nil {
			return err
		}
	}

	ids, err := check.Run(ctx)
	if err != nil {
		return err
	}

	if err := check.Topics.CheckKeysTopic(ctx); err != nil {
		return err
	}

	if err := p.warnOfMissingRequests(ctx); err != nil {
		return err
	}

	p.topicIDs = ids
	if p.Has(config.RoleCommand) {
		p.Group.Go(lifecycle.Last, "retention of topics", func(ctx context.Context) error {
			return check.WatchRetention(ctx, p.metrics.SetExpiringTopics)
		})
	}

	return nil
}

// warnOfMissingRequests logs the optional requests that the brokers lack. checkTopics has checked the required ones.
func (p *Process) warnOfMissingRequests(ctx context.Context) error {
	versions, err := kafkaclient.QueryVersions(ctx, p.Client)
	if err != nil {
		return fmt.Errorf("%w: %w", event.ErrUnavailable, err)
	}

	for _, warning := range versions.Warnings() {
		p.Log.Warn(warning)
	}

	return nil
}

// Described returns the program as the history of schemas records it. decides is true for the "command" role.
func (p *Program) Described(decides bool) evolution.Program {
	consumers := map[string][]string{}
	var personalStores []string
	for _, d := range p.Descriptions() {
		if d.IsNameRecorded {
			consumers[d.Kind.Noun()] = append(consumers[d.Kind.Noun()], d.Name)
		}
		if d.PassesErasures && !d.IsTransactional {
			personalStores = append(personalStores, d.Name)
		}
	}

	listVersions := map[string]int{}
	for _, list := range p.Lists {
		listVersions[list.Type.Name] = list.Version
	}

	return evolution.Program{
		Types:          p.Types,
		ListVersions:   listVersions,
		Consumers:      consumers,
		PersonalStores: personalStores,
		Removed:        p.Removed,
		Decides:        decides,
	}
}

// checkSchemas returns an error if the process would misread recorded events, or would not find the data of a renamed
// part. A process with the "command" role also records the program's schemas, because it is about to append events with
// these schemas.
func (p *Process) checkSchemas(ctx context.Context) error {
	schemaHistory := deployment.SchemaHistory(p.Client, p.Settings)
	if p.Local { // No other process can be writing to an embedded Kafka, so skip that check.
		schemaHistory.Writing = nil
	}

	check := schemaHistory.Check
	if p.Has(config.RoleCommand) {
		if err := p.Program.Topology(p.Client, p.Settings).CheckSchemasTopic(ctx); err != nil {
			return err
		}

		check = schemaHistory.Record
	}

	result, err := check(ctx, p.Program.Described(p.Has(config.RoleCommand)))
	p.newLogs = result.NewLogs
	p.personalStores = result.PersonalStores
	for _, warning := range result.Warnings {
		p.Log.Warn(warning.Summary, "difference", warning.Detail)
	}

	return err
}
