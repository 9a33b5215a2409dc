package topology

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// Action is what a Change does.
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
	Was         map[string]string `json:"was,omitempty"`
	// Schemas are the types of the topic's records whose schemas are registered.
	Schemas []string `json:"schemas,omitempty"`
}

// String describes the change.
func (c Change) String() string {
	var details []string
	for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
		d := name + "=" + c.Settings[name]
		if c.Action == SetConfig {
			d += " (now " + c.Was[name] + ")"
		}

		details = append(details, d)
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
// shortens retention, and never changes the number of partitions or replicas of a topic. If that would be necessary, it
// reports a problem instead.
func (t *Topology) Plan(ctx context.Context) (Plan, error) {
	seen, err := t.observe(ctx, true)
	if err != nil {
		return Plan{}, err
	}

	// not a finding, because none of the other changes may be made either
	if err := seen.checkLayouts(t.aggregates); err != nil {
		return Plan{}, err
	}

	return t.cfg.plan(seen, t.aggregates), nil
}

func (c Config) plan(o *observed, aggregates []string) Plan {
	p := Plan{Changes: []Change{}, Problems: []Finding{}}
	if problem := o.transactions(); problem != "" {
		p.Problems = append(p.Problems, Finding{Level: Problem, Message: problem})
	}

	for _, a := range aggregates {
		topics := TopicsOf(c.Prefix, a)
		p.Problems = append(p.Problems, o.lossFindings(a, topics)...)
		for k, name := range topics.All() {
			if found, ok := o.topics[name]; ok {
				c.planSettings(&p, a, name, kind(k), found)
				continue
			}

			p.Changes = append(p.Changes, c.creation(a, name, kind(k), c.countFor(o, a, topics)))
		}

		problem := ""
		if len(o.missing(topics)) == 0 {
			var n int32
			n, problem = o.partitions(a, topics)
			if problem == "" && n != c.Partitions {
				p.Problems = append(p.Problems, Finding{
					Level:     Note,
					Aggregate: a,
					Setting:   "partitions",
					Want:      strconv.Itoa(int(c.Partitions)),
					Got:       strconv.Itoa(int(n)),
					Message: fmt.Sprintf("the topics of %s have %d partitions and keep them, though %d are "+
						"configured: changing the number requires a migration to new topics", a, n, c.Partitions),
				})
			}
		}

		if problem != "" {
			p.Problems = append(p.Problems, Finding{
				Level:     Problem,
				Aggregate: a,
				Setting:   "partitions",
				Message:   problem,
			})
		} else if o.unrecorded(a, topics) != "" &&
			len(o.losses(a, topics)) == 0 { // keep the record of lost topics until they are recovered
			p.Changes = append(p.Changes, Change{Action: RecordTopology, Aggregate: a, Topic: topics.Snapshots})
		}
	}

	return p
}

// creation returns the change that creates a topic.
func (c Config) creation(aggregate, topic string, k kind, partitions int32) Change {
	change := Change{
		Action:      CreateTopic,
		Aggregate:   aggregate,
		Topic:       topic,
		Partitions:  partitions,
		Replication: c.Replication,
		Settings:    map[string]string{},
	}
	for _, s := range c.settings(k) {
		change.Settings[s.name] = s.value
	}

	return change
}

// countFor returns the partition count for a new topic: that of the aggregate type's other topics, if there are any.
func (c Config) countFor(o *observed, aggregate string, topics Topics) int32 {
	if r := o.recorded[aggregate]; r != nil {
		return r.Partitions
	}

	for _, name := range topics.All() {
		if found, ok := o.topics[name]; ok {
			return found.partitions
		}
	}

	return c.Partitions
}

func (c Config) planSettings(p *Plan, aggregate, name string, k kind, found observedTopic) {
	change := Change{
		Action:    SetConfig,
		Aggregate: aggregate,
		Topic:     name,
		Settings:  map[string]string{},
		Was:       map[string]string{},
	}
	for _, s := range c.settings(k) {
		got, known := found.settings[s.name]
		if !known || got == s.value {
			continue
		}

		f := Finding{Level: Problem, Aggregate: aggregate, Topic: name, Setting: s.name, Want: s.value, Got: got}
		switch s.name {
		case retentionMS, retentionBytes:
			if longer(got, s.value) {
				f.Level = Note
				f.Message = fmt.Sprintf("topic %s keeps more than configured (%s is %s, not %s); reducing it "+
					"deletes records, so that is left to you", name, s.name, got, s.value)
				p.Problems = append(p.Problems, f)
				continue
			}
		case minISR:
			if number(got) > number(s.value) {
				continue // stricter than configured
			}

			if found.replicas < c.inSync() {
				f.Message = fmt.Sprintf("topic %s has %d replicas: with %s=%s every write would fail; add replicas "+
					"first (kafka-reassign-partitions.sh)", name, found.replicas, s.name, s.value)
				p.Problems = append(p.Problems, f)
				continue
			}
		}

		change.Settings[s.name] = s.value
		change.Was[s.name] = got
	}

	if len(change.Settings) > 0 {
		p.Changes = append(p.Changes, change)
	}
}

// longer reports whether the retention got is longer than want. Negative values mean forever.
func longer(got, want string) bool {
	g, w := number(got), number(want)
	return w >= 0 && (g < 0 || g > w)
}

func number(s string) int64 {
	n, _ := strconv.ParseInt(s, 10, 64) // Kafka has validated its settings
	return n
}

// Apply makes the changes of a plan, in order. It can be repeated and may run several times concurrently: it leaves
// topics alone that exist by now, and does not record again what has been recorded by now.
//
// A provider may forbid a setting, or this user may not change it. Apply then moves it from the plan's changes to its
// problems, as a note if no promise depends on it, and goes on.
func (t *Topology) Apply(ctx context.Context, p *Plan) error {
	if t.err != nil {
		return t.err
	}
	if len(p.Changes) == 0 {
		return nil
	}

	if err := t.reach(ctx); err != nil {
		return err
	}

	created, reduced, err := t.create(ctx, p.Changes, false)
	if err != nil {
		return t.wrap("create topics", err)
	}

	if err := t.awaitLeaders(ctx, created); err != nil {
		return err
	}

	if reduced { // the brokers' defaults may do, and not all that was left out is forbidden
		rest, err := t.Plan(ctx)
		if err != nil {
			return err
		}

		p.Changes = append(p.Changes, slices.DeleteFunc(rest.Changes, func(c Change) bool {
			return c.Action != SetConfig || !slices.Contains(created, c.Topic)
		})...)
	}

	for _, c := range p.Changes {
		if c.Action == SetConfig {
			refused, err := t.set(ctx, c)
			if err != nil {
				return t.wrap("change topic "+c.Topic, err)
			}

			p.Problems = append(p.Problems, refused...)
		}
	}

	p.Changes = slices.DeleteFunc(p.Changes, func(c Change) bool {
		return c.Action == SetConfig && len(c.Settings) == 0
	})
	if !slices.ContainsFunc(p.Changes, func(c Change) bool { return c.Action == RecordTopology }) {
		return nil
	}

	seen, err := t.observe(ctx, false)
	if err != nil {
		return err
	}

	for _, c := range p.Changes {
		topics := TopicsOf(t.cfg.Prefix, c.Aggregate)
		if c.Action != RecordTopology || seen.unrecorded(c.Aggregate, topics) == "" ||
			len(seen.losses(c.Aggregate, topics)) > 0 {
			continue
		}

		if _, problem := seen.partitions(c.Aggregate, topics); problem != "" {
			return fmt.Errorf("%w: %s", event.ErrConfig, problem)
		}

		if err := t.write(ctx, topics.Snapshots, seen.record(c.Aggregate, topics)); err != nil {
			return err
		}
	}

	return nil
}

// awaitLeaders waits until the new topics have leaders, because brokers create topics asynchronously.
func (t *Topology) awaitLeaders(ctx context.Context, created []string) error {
	if len(created) == 0 {
		return nil
	}

	deadline := time.Now().Add(stallTimeout)
	for {
		topics, err := t.describe(ctx, created)
		ready := err == nil
		for _, name := range created {
			found, ok := topics[name]
			ready = ready && ok && found.leaderless == 0 && found.partitions > 0
		}

		if ready {
			return nil
		}

		if time.Now().After(deadline) {
			late := fmt.Errorf("%w: the brokers have created the topics %s but do not serve them after %v",
				event.ErrUnavailable, strings.Join(created, ", "), stallTimeout)
			return errors.Join(late, err)
		}

		if err := backoff.Sleep(ctx, 50*time.Millisecond); err != nil {
			return fmt.Errorf("wait for new topics: %w", err)
		}
	}
}
