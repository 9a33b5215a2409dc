package topology

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// Action is the kind of a Change.
type Action string

// The actions.
const (
	// CreateTopic creates a topic with Partitions, Replication and Settings.
	CreateTopic Action = "create_topic"
	// SetConfig changes Settings of a topic. Was has the current values.
	SetConfig Action = "set_config"
	// RecordTopology records the partition count and topic IDs of the aggregate type.
	RecordTopology Action = "record_topology"
	// RegisterSchemas registers Schemas in the schema registry. Topology does not make this change.
	RegisterSchemas Action = "register_schemas"
)

// Change is one step of a Plan.
type Change struct {
	Action    Action `json:"action"`
	Aggregate string `json:"aggregate"`
	// Topic is the topic to create or change. For RecordTopology, it is the topic that the record is written to.
	Topic       string            `json:"topic"`
	Partitions  int32             `json:"partitions,omitempty"`
	Replication int16             `json:"replication,omitempty"`
	Settings    map[string]string `json:"settings,omitempty"`
	// Was contains the current values of the Settings that SetConfig changes.
	Was map[string]string `json:"was,omitempty"`
	// Schemas are the types of the topic's records whose schemas are registered.
	Schemas []string `json:"schemas,omitempty"`
}

// String describes the change.
func (c Change) String() string {
	var details []string
	for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
		detail := name + "=" + c.Settings[name]
		if c.Action == SetConfig {
			detail += " (now " + c.Was[name] + ")"
		}

		details = append(details, detail)
	}

	switch c.Action {
	case CreateTopic:
		replicas := strconv.Itoa(int(c.Replication)) + " replicas"
		if c.Replication == BrokerDefault {
			replicas = "the brokers' default number of replicas"
		}

		return fmt.Sprintf("create topic %s: %d partitions, %s, %s",
			c.Topic, c.Partitions, replicas, strings.Join(details, ", "))
	case SetConfig:
		return fmt.Sprintf("change topic %s: %s", c.Topic, strings.Join(details, ", "))
	case RegisterSchemas:
		return fmt.Sprintf("register schemas for %s: %s", c.Topic, strings.Join(c.Schemas, ", "))
	}

	return fmt.Sprintf("record partition count and topic IDs of %s in %s", c.Aggregate, c.Topic)
}

// Plan lists the changes to make, in order, and the problems that the operator has to solve.
type Plan struct {
	Changes  []Change  `json:"changes"`
	Problems []Finding `json:"problems"`
}

// Plan compares the existing topics with the configured ones, without changing anything. A plan never deletes, never
// shortens retention (except for Config.Personal), and never changes the number of partitions or replicas of a topic.
// If that would be necessary, it reports a problem instead.
func (t *Topology) Plan(ctx context.Context) (Plan, error) {
	seen, err := t.observe(ctx, includeSettings)
	if err != nil {
		return Plan{}, err
	}

	// A layout conflict is an error instead of a finding, because no other change may be applied either.
	if err := seen.checkLayouts(t.aggregates); err != nil {
		return Plan{}, err
	}

	plan := t.cfg.plan(seen, t.aggregates)
	if err := t.planSharedSettings(ctx, &plan); err != nil {
		return Plan{}, err
	}

	if err := t.cfg.CheckLogPartitions(t.aggregates); err != nil {
		if slices.ContainsFunc(plan.Changes, func(c Change) bool { return c.Action == CreateTopic }) {
			return Plan{}, err
		}

		// The entry can do no harm. After a rollback, it may name a log of the newer release.
		plan.Problems = append(plan.Problems, Finding{Level: Note, Setting: "partitions", Message: err.Error()})
	}

	return plan, nil
}

// plan implements Topology.Plan for the observed state.
func (c Config) plan(seen *observed, aggregates []string) Plan {
	plan := Plan{Changes: []Change{}, Problems: []Finding{}}
	for _, aggregate := range aggregates {
		topics := TopicsOf(c.Prefix, aggregate)
		plan.Problems = append(plan.Problems, seen.lossFindings(aggregate, topics)...)
		for kind, name := range topics.All() {
			if found, ok := seen.topics[name]; ok {
				c.planSettings(&plan, aggregate, name, topicKind(kind), found)
				continue
			}

			partitions := c.partitionsForNewTopic(seen, aggregate, topics)
			plan.Changes = append(plan.Changes, c.createChange(aggregate, name, topicKind(kind), partitions))
		}

		c.planRecord(&plan, seen, aggregate, topics)
	}

	return plan
}

// planRecord checks the partition counts of an aggregate type, and plans its topology record if that is missing.
func (c Config) planRecord(plan *Plan, seen *observed, aggregate string, topics Topics) {
	if len(seen.missing(topics)) == 0 {
		count, problem := seen.partitions(aggregate, topics)
		if problem != "" {
			finding := Finding{Level: Problem, Aggregate: aggregate, Setting: "partitions", Message: problem}
			plan.Problems = append(plan.Problems, finding)
			return
		}

		if configured := c.PartitionsOf(aggregate); count != configured {
			plan.Problems = append(plan.Problems, Finding{
				Level:     Note,
				Aggregate: aggregate,
				Setting:   "partitions",
				Want:      strconv.Itoa(int(configured)),
				Got:       strconv.Itoa(int(count)),
				Message: fmt.Sprintf("the topics of %s have %d partitions and keep them, though %d are "+
					"configured: changing the number requires a migration to new topics",
					aggregate, count, configured),
			})
		}
	}

	if seen.needsRecord(aggregate, topics) {
		change := Change{Action: RecordTopology, Aggregate: aggregate, Topic: topics.Snapshots}
		plan.Changes = append(plan.Changes, change)
	}
}

// needsRecord reports whether a new topology record should be written. If topics were lost, the old record is kept
// until Recover runs, because it is the evidence of the loss.
func (o *observed) needsRecord(aggregate string, topics Topics) bool {
	return o.unrecordedProblem(aggregate) != "" && len(o.losses(aggregate, topics)) == 0
}

// createChange returns the change that creates a topic.
func (c Config) createChange(aggregate, topic string, kind topicKind, partitions int32) Change {
	change := Change{
		Action:      CreateTopic,
		Aggregate:   aggregate,
		Topic:       topic,
		Partitions:  partitions,
		Replication: c.Replication,
		Settings:    map[string]string{},
	}
	for _, s := range c.settings(aggregate, kind) {
		change.Settings[s.name] = s.value
	}

	return change
}

// partitionsForNewTopic returns the partition count for a new topic. If the aggregate type has other topics, the new
// topic gets the same count.
func (c Config) partitionsForNewTopic(seen *observed, aggregate string, topics Topics) int32 {
	if r := seen.recorded[aggregate]; r != nil {
		return r.Partitions
	}

	for _, name := range topics.All() {
		if found, ok := seen.topics[name]; ok {
			return found.partitions
		}
	}

	return c.PartitionsOf(aggregate)
}

// planSettings adds a change for the settings of an existing topic that differ from the configuration. If changing a
// setting would be unsafe, it adds a finding instead.
func (c Config) planSettings(plan *Plan, aggregate, name string, kind topicKind, found observedTopic) {
	change := Change{
		Action:    SetConfig,
		Aggregate: aggregate,
		Topic:     name,
		Settings:  map[string]string{},
		Was:       map[string]string{},
	}
	for _, setting := range c.settings(aggregate, kind) {
		got, known := found.settings[setting.name]
		if !known || got == setting.value {
			continue
		}

		finding := Finding{
			Level:     Problem,
			Aggregate: aggregate,
			Topic:     name,
			Setting:   setting.name,
			Want:      setting.value,
			Got:       got,
		}
		switch setting.name {
		case segmentMS, compactionLagMS:
			if !isLonger(got, setting.value) {
				continue // stricter than configured
			}
		case retentionMS, retentionBytes:
			if isLonger(got, setting.value) && !c.keepsPersonalData(aggregate, kind, setting, got) {
				finding.Level = Note
				finding.Message = fmt.Sprintf("topic %s keeps more than configured (%s is %s, not %s); reducing it "+
					"deletes records, so that is left to you", name, setting.name, got, setting.value)
				plan.Problems = append(plan.Problems, finding)
				continue
			}
		case minISR:
			if parseNumber(got) > parseNumber(setting.value) {
				continue // stricter than configured
			}

			if found.replicas < c.minInSync() {
				finding.Message = fmt.Sprintf("topic %s has %d replicas: with %s=%s every write would fail; add "+
					"replicas "+
					"first (kafka-reassign-partitions.sh)", name, found.replicas, setting.name, setting.value)
				plan.Problems = append(plan.Problems, finding)
				continue
			}
		}

		change.Settings[setting.name] = setting.value
		change.Was[setting.name] = got
	}

	if len(change.Settings) > 0 {
		plan.Changes = append(plan.Changes, change)
	}
}

// isLonger reports whether the actual retention is longer than the configured retention. Negative values mean forever.
func isLonger(actualText, configuredText string) bool {
	actual := parseNumber(actualText)
	configured := parseNumber(configuredText)
	return configured >= 0 && (actual < 0 || actual > configured)
}

func parseNumber(s string) int64 {
	n, _ := strconv.ParseInt(s, 10, 64) // Kafka has validated its settings
	return n
}

// Apply makes the changes of a plan, in order. It can be repeated, and several calls may run concurrently: it skips
// topics that already exist and records that have already been written.
//
// A provider may forbid a setting, or the Kafka user may lack the permission to change it. Apply then moves the setting
// from the plan's changes to its problems and continues. The finding is a Note if no guarantee depends on the setting.
func (t *Topology) Apply(ctx context.Context, plan *Plan) error {
	if t.err != nil {
		return t.err
	}
	if len(plan.Changes) == 0 {
		return nil
	}

	if err := t.ping(ctx); err != nil {
		return err
	}

	created, omittedSettings, err := t.createTopics(ctx, plan.Changes, applyChanges)
	if err != nil {
		return t.wrapError("create topics", err)
	}

	if err := t.awaitLeaders(ctx, created); err != nil {
		return err
	}

	// The brokers' defaults may be correct, and some of the omitted settings may be allowed, so plan them again.
	if omittedSettings {
		replanned, err := t.Plan(ctx)
		if err != nil {
			return err
		}

		for _, change := range replanned.Changes {
			if change.Action == SetConfig && slices.Contains(created, change.Topic) {
				plan.Changes = append(plan.Changes, change)
			}
		}
	}

	for _, change := range plan.Changes {
		if change.Action == SetConfig {
			rejected, err := t.alterSettings(ctx, change)
			if err != nil {
				return t.wrapError("change topic "+change.Topic, err)
			}

			plan.Problems = append(plan.Problems, rejected...)
		}
	}

	plan.Changes = slices.DeleteFunc(plan.Changes, func(change Change) bool {
		return change.Action == SetConfig && len(change.Settings) == 0
	})
	return t.applyRecords(ctx, plan.Changes)
}

// applyRecords writes the topology records of the RecordTopology changes, unless they are no longer needed.
func (t *Topology) applyRecords(ctx context.Context, changes []Change) error {
	if !slices.ContainsFunc(changes, func(change Change) bool { return change.Action == RecordTopology }) {
		return nil
	}

	seen, err := t.observeForRecords(ctx, changes)
	if err != nil {
		return err
	}

	for _, change := range changes {
		topics := TopicsOf(t.cfg.Prefix, change.Aggregate)
		if change.Action != RecordTopology || !seen.needsRecord(change.Aggregate, topics) {
			continue
		}

		if _, problem := seen.partitions(change.Aggregate, topics); problem != "" {
			return fmt.Errorf("%w: %s", event.ErrConfig, problem)
		}

		if err := t.writeRecord(ctx, topics.Snapshots, seen.newRecord(change.Aggregate, topics)); err != nil {
			return err
		}
	}

	return nil
}

// observeForRecords observes the cluster until it shows all topics that the changes record. Brokers learn about a new
// topic at different times, so a topic that one broker has listed may still be missing from the next response.
func (t *Topology) observeForRecords(ctx context.Context, changes []Change) (*observed, error) {
	deadline := time.Now().Add(stallTimeout)
	for {
		seen, err := t.observe(ctx, skipSettings)
		if err != nil {
			return nil, err
		}

		var missing []string
		for _, change := range changes {
			if change.Action == RecordTopology {
				missing = append(missing, seen.missing(TopicsOf(t.cfg.Prefix, change.Aggregate))...)
			}
		}

		if len(missing) == 0 {
			return seen, nil
		}
		if time.Now().After(deadline) {
			return nil, fmt.Errorf("%w: record the topology: the brokers do not list the topics %s after %v",
				event.ErrUnavailable, strings.Join(missing, ", "), stallTimeout)
		}

		if err := backoff.Sleep(ctx, leaderPollInterval); err != nil {
			return nil, fmt.Errorf("wait for new topics: %w", err)
		}
	}
}
