package topology

import (
	"context"
	"fmt"
	"strconv"
)

// Level is the severity of a Finding.
type Level string

// The levels.
const (
	// Problem: data can be lost, or roles refuse to start or cannot write.
	Problem Level = "problem"
	// Note: worth knowing, but nothing is at risk.
	Note Level = "note"
)

// Finding is a deviation from the configured topology.
type Finding struct {
	Level     Level  `json:"level"`
	Aggregate string `json:"aggregate,omitempty"`
	Topic     string `json:"topic,omitempty"`
	// Setting is what the finding is about, such as "min.insync.replicas" or "partitions". Want and Got are its values.
	Setting string `json:"setting,omitempty"`
	Want    string `json:"want,omitempty"`
	Got     string `json:"got,omitempty"`
	// Message describes the finding and its remedy.
	Message string `json:"message"`
}

// SettingExistence is the Setting of a Finding about a missing topic.
const SettingExistence = "existence"

// String returns the level and the message.
func (f Finding) String() string { return string(f.Level) + ": " + f.Message }

// produceNeeded is the version of Produce that completed the first part of KIP-890, in Kafka 3.8. Such brokers refuse
// records that arrive after their transaction has ended.
const produceNeeded = 11

// transactions describes what is wrong with the brokers' transactions; empty if nothing is.
func (o *observed) transactions() string {
	if o.produce >= produceNeeded {
		return ""
	}

	return fmt.Sprintf("the brokers are too old: they have version %d of the Produce request, not %d, and so may "+
		"let a late write into another transaction (KIP-890); use Kafka 3.9 or later",
		o.produce, produceNeeded)
}

// Verify checks everything that durability depends on. First, the brokers' transactions. Then, for every topic, whether
// it exists, is the recorded one, has the recorded partition count, still has what consumer groups have read, has
// enough replicas in sync, and has the configured settings. If everything is in order, it returns no findings.
func (t *Topology) Verify(ctx context.Context) ([]Finding, error) {
	seen, err := t.observe(ctx, true)
	if err != nil {
		return nil, err
	}

	out := t.cfg.verify(seen, t.aggregates)
	truncated, err := t.truncated(ctx, seen)
	return append(out, truncated...), err
}

// truncated returns findings for the partitions that end before what a consumer group has read.
func (t *Topology) truncated(ctx context.Context, seen *observed) ([]Finding, error) {
	var out []Finding
	for _, a := range t.aggregates {
		topics := TopicsOf(t.cfg.Prefix, a)
		if len(seen.missing(topics)) > 0 {
			continue
		}

		c, err := t.committed(ctx, topics.logs())
		if err == nil {
			err = t.lookForCuts(ctx, c)
		}
		if err != nil {
			return nil, err
		}

		for _, l := range seen.truncations(a, topics, c) {
			out = append(out, Finding{
				Level:     Problem,
				Aggregate: a,
				Topic:     l.Topic,
				Setting:   "end",
				Want:      strconv.FormatInt(l.Committed, 10),
				Got:       strconv.FormatInt(l.End, 10),
				Message:   lossError(a, []Loss{l}).Error(),
			})
		}
	}

	return out, nil
}

func (c Config) verify(o *observed, aggregates []string) []Finding {
	var out []Finding
	add := func(f Finding) { out = append(out, f) }
	if problem := o.transactions(); problem != "" {
		add(Finding{
			Level:   Problem,
			Setting: "Produce version",
			Want:    strconv.Itoa(produceNeeded),
			Got:     strconv.Itoa(int(o.produce)),
			Message: problem,
		})
	}

	for _, a := range aggregates {
		topics := TopicsOf(c.Prefix, a)
		out = append(out, o.lossFindings(a, topics)...)
		absent := o.missing(topics)
		for _, name := range absent {
			add(Finding{
				Level:     Problem,
				Aggregate: a,
				Topic:     name,
				Setting:   SettingExistence,
				Message:   fmt.Sprintf("topic %s does not exist; run `cqrsflow topology apply`", name),
			})
		}

		if len(absent) == 0 {
			if _, problem := o.partitions(a, topics); problem != "" {
				add(Finding{Level: Problem, Aggregate: a, Setting: "partitions", Message: problem})
			}
		}

		if problem := o.unrecorded(a, topics); problem != "" {
			add(Finding{Level: Problem, Aggregate: a, Setting: "partitions", Message: problem})
		}

		for k, name := range topics.All() {
			if found, ok := o.topics[name]; ok {
				out = append(out, c.verifyTopic(a, name, kind(k), found)...)
			}
		}
	}

	return out
}

func (c Config) verifyTopic(aggregate, name string, k kind, found observedTopic) []Finding {
	var out []Finding
	add := func(level Level, setting, want, got, message string, args ...any) {
		out = append(out, Finding{
			Level:     level,
			Aggregate: aggregate,
			Topic:     name,
			Setting:   setting,
			Want:      want,
			Got:       got,
			Message:   fmt.Sprintf(message, args...),
		})
	}
	if c.Replication > 0 && found.replicas < int(c.Replication) {
		add(Problem, "replicas", strconv.Itoa(int(c.Replication)), strconv.Itoa(found.replicas),
			"topic %s has a partition with %d replicas; %d are configured (add replicas with "+
				"kafka-reassign-partitions.sh, or correct CQRSFLOW_REPLICATION)", name, found.replicas, c.Replication)
	}

	if found.leaderless > 0 {
		add(Problem, "leaders", "0", strconv.Itoa(found.leaderless),
			"%d partitions of topic %s have no leader, so they cannot be read or written", found.leaderless, name)
	}

	if needed := number(found.settings[minISR]); int64(found.insync) < needed {
		add(Problem, "insync", strconv.FormatInt(needed, 10), strconv.Itoa(found.insync),
			"a partition of topic %s has %d replicas in sync, fewer than its %s=%d, so writes fail",
			name, found.insync, minISR, needed)
	}

	for _, s := range c.settings(k) {
		got, known := found.settings[s.name]
		switch {
		case !known:
			add(Note, s.name, s.value, "", "the brokers do not report %s of topic %s; it should be %s",
				s.name, name, s.value)
		case got == s.value:
		case s.name == minISR && number(got) > number(s.value):
			// stricter than configured
		case (s.name == retentionMS || s.name == retentionBytes) && longer(got, s.value):
			add(Note, s.name, s.value, got, "topic %s keeps more than configured: %s is %s, not %s",
				name, s.name, got, s.value)
		case harmless(k, s.name, got):
			add(Note, s.name, s.value, got, "%s of topic %s is %s, not %s; nothing is at risk",
				s.name, name, got, s.value)
		default:
			add(Problem, s.name, s.value, got,
				"%s of topic %s is %s; it must be %s (%s); run `cqrsflow topology apply`",
				s.name, name, got, s.value, why[s.name])
		}
	}

	// If the brokers choose the number of replicas, they also choose this, and their default is 1.
	if c.inSync() == 0 && found.replicas >= 3 {
		if got, known := found.settings[minISR]; known && number(got) < 2 {
			add(Problem, minISR, "2", got, "%s of topic %s is %s: with %d replicas it should be 2 (%s)",
				minISR, name, got, found.replicas, why[minISR])
		}
	}

	return out
}

// harmless reports whether every promise holds with a value that is not the configured one.
func harmless(k kind, name, got string) bool {
	switch name {
	case timestampType: // cqrsflow itself does not backdate records
		return k != commands
	case retentionMS:
		return k != events && number(got) >= minCommandRetention.Milliseconds()
	}

	return false
}

// why explains why a setting matters.
var why = map[string]string{
	cleanupPolicy: "compaction would delete events and commands; without compaction, snapshots and parked pointers " +
		"grow forever or are deleted by age",
	retentionMS:    "older records are deleted",
	retentionBytes: "the oldest records are deleted",
	timestampType:  "a record's timestamp must be the time of writing, or backdated records expire immediately",
	minISR:         "with fewer replicas in sync, writes must fail rather than risk being lost",
	uncleanElect:   "a replica that lags behind must not become the leader, or the records that it lacks are lost",
}

func (o *observed) lossFindings(aggregate string, topics Topics) []Finding {
	losses := o.losses(aggregate, topics)
	out := make([]Finding, 0, len(losses))
	for _, l := range losses {
		out = append(out, Finding{
			Level:     Problem,
			Aggregate: aggregate,
			Topic:     l.Topic,
			Setting:   "topic ID",
			Want:      l.Recorded,
			Got:       l.Actual,
			Message:   lossError(aggregate, []Loss{l}).Error(),
		})
	}

	return out
}
