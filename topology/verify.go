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
	// Problem means that data can be lost, or that roles fail to start or cannot write.
	Problem Level = "problem"
	// Warning means that everything works, but that a failure of the infrastructure can lose data.
	Warning Level = "warning"
	// Note is for information. Nothing is at risk.
	Note Level = "note"
)

// Finding is a deviation from the configured topology.
type Finding struct {
	Level     Level  `json:"level"`
	Aggregate string `json:"aggregate,omitempty"`
	Topic     string `json:"topic,omitempty"`
	// Setting is the subject of the finding, such as "min.insync.replicas" or "partitions". Want and Got are its
	// expected and actual values.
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

// Verify checks everything that durability depends on, and returns no findings if everything is in order. It checks
// that every topic exists, has the recorded ID, partition count and Layout, still contains the records that consumer
// groups have read, has enough replicas in sync, and has the configured settings. If the brokers lack a required
// request, it returns an error that wraps event.ErrConfig.
func (t *Topology) Verify(ctx context.Context) ([]Finding, error) {
	seen, err := t.observe(ctx, includeSettings)
	if err != nil {
		return nil, err
	}

	findings := t.cfg.verify(seen, t.aggregates)
	shared, err := t.verifyShared(ctx)
	findings = append(findings, shared...)
	if err != nil {
		return findings, err
	}

	truncated, err := t.findTruncations(ctx, seen)
	return append(findings, truncated...), err
}

// findTruncations returns findings for the partitions that end before a consumer group's committed offset.
func (t *Topology) findTruncations(ctx context.Context, seen *observed) ([]Finding, error) {
	var findings []Finding
	for _, aggregate := range t.aggregates {
		topics := TopicsOf(t.cfg.Prefix, aggregate)
		if len(seen.missing(topics)) > 0 {
			continue
		}

		committed, err := t.readGroupOffsets(ctx, topics.logs())
		if err != nil {
			return nil, err
		}

		for _, loss := range seen.truncations(aggregate, topics, committed) {
			findings = append(findings, Finding{
				Level:     Problem,
				Aggregate: aggregate,
				Topic:     loss.Topic,
				Setting:   "end",
				Want:      strconv.FormatInt(loss.Committed, 10),
				Got:       strconv.FormatInt(loss.End, 10),
				Message:   lossError(aggregate, []Loss{loss}).Error(),
			})
		}
	}

	return findings, nil
}

// verify returns the findings that follow from the observed state alone.
func (c Config) verify(seen *observed, aggregates []string) []Finding {
	var findings []Finding
	add := func(f Finding) { findings = append(findings, f) }
	if err := seen.checkLayouts(aggregates); err != nil {
		add(Finding{Level: Problem, Setting: "layout", Message: err.Error()})
	}

	for _, aggregate := range aggregates {
		topics := TopicsOf(c.Prefix, aggregate)
		findings = append(findings, seen.lossFindings(aggregate, topics)...)
		absent := seen.missing(topics)
		for _, name := range absent {
			add(Finding{
				Level:     Problem,
				Aggregate: aggregate,
				Topic:     name,
				Setting:   SettingExistence,
				Message:   fmt.Sprintf("topic %s does not exist; run `cqrsflow topology apply`", name),
			})
		}

		if len(absent) == 0 {
			if _, problem := seen.partitions(aggregate, topics); problem != "" {
				add(Finding{Level: Problem, Aggregate: aggregate, Setting: "partitions", Message: problem})
			}
		}

		if problem := seen.unrecordedProblem(aggregate); problem != "" {
			add(Finding{Level: Problem, Aggregate: aggregate, Setting: "partitions", Message: problem})
		}

		for kind, name := range topics.All() {
			if found, ok := seen.topics[name]; ok {
				findings = append(findings, c.verifyTopic(aggregate, name, topicKind(kind), found)...)
			}
		}

		findings = append(findings, c.findTooSmall(seen, aggregate)...)
	}

	return findings
}

// verifyTopic checks the replicas, the leaders and the settings of one existing topic.
func (c Config) verifyTopic(aggregate, name string, kind topicKind, found observedTopic) []Finding {
	var findings []Finding
	add := func(level Level, setting, want, got, message string, args ...any) {
		findings = append(findings, Finding{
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

	if needed := parseNumber(found.settings[minISR]); int64(found.inSync) < needed {
		add(Problem, "insync", strconv.FormatInt(needed, 10), strconv.Itoa(found.inSync),
			"a partition of topic %s has %d replicas in sync, fewer than its %s=%d, so writes fail",
			name, found.inSync, minISR, needed)
	}

	if kind == commandsKind && found.isClosed() {
		add(Problem, maxMessageBytes, "", closedMessageBytes, "%s", DescribeClosed(name))
	}

	for _, setting := range c.settings(aggregate, kind) {
		got, known := found.settings[setting.name]
		switch {
		case !known:
			add(Note, setting.name, setting.value, "", "the brokers do not report %s of topic %s; it should be %s",
				setting.name, name, setting.value)
		case got == setting.value:
			// as configured
		case c.keepsPersonalData(aggregate, kind, setting, got):
			add(Note, setting.name, setting.value, got, "%s; run `cqrsflow topology apply`",
				describeKeeping(name, setting, got))
		case setting.name == segmentMS || setting.name == compactionLagMS:
			// stricter than configured
		case setting.name == minISR && parseNumber(got) > parseNumber(setting.value):
			// stricter than configured
		case (setting.name == retentionMS || setting.name == retentionBytes) && isLonger(got, setting.value):
			add(Note, setting.name, setting.value, got, "topic %s keeps more than configured: %s is %s, not %s",
				name, setting.name, got, setting.value)
		case isHarmless(kind, setting.name, got):
			add(Note, setting.name, setting.value, got, "%s of topic %s is %s, not %s; nothing is at risk",
				setting.name, name, got, setting.value)
		default:
			add(Problem, setting.name, setting.value, got,
				"%s of topic %s is %s; it must be %s (%s); run `cqrsflow topology apply`",
				setting.name, name, got, setting.value, settingReasons[setting.name])
		}
	}

	// If the brokers choose the number of replicas, they also choose min.insync.replicas, and their default is 1.
	if c.minInSync() == 0 && found.replicas >= 3 {
		if got, known := found.settings[minISR]; known && parseNumber(got) < 2 {
			add(Problem, minISR, "2", got, "%s of topic %s is %s: with %d replicas it should be 2 (%s)",
				minISR, name, got, found.replicas, settingReasons[minISR])
		}
	}

	return findings
}

// isHarmless reports whether all guarantees still hold if the named setting has actualValue instead of the configured
// value.
func isHarmless(kind topicKind, name, actualValue string) bool {
	switch name {
	case timestampType: // cqrsflow itself does not backdate records
		return kind != commandsKind
	case retentionMS:
		return kind != eventsKind && parseNumber(actualValue) >= minCommandRetention.Milliseconds()
	}

	return false
}

// settingReasons explains why each setting matters, by setting name.
var settingReasons = map[string]string{
	cleanupPolicy: "compaction would delete events and commands; without compaction, snapshots and dead letters " +
		"grow forever or are deleted by age",
	retentionMS:     "older records are deleted",
	retentionBytes:  "the oldest records are deleted",
	timestampType:   "a record's timestamp must be the time of writing, or backdated records expire immediately",
	minISR:          "with fewer replicas in sync, writes must fail rather than risk being lost",
	uncleanElection: "a replica that lags behind must not become the leader, or the records that it lacks are lost",
}

// lossFindings returns a finding for each topic of an aggregate type that was deleted or recreated.
func (o *observed) lossFindings(aggregate string, topics Topics) []Finding {
	losses := o.losses(aggregate, topics)
	findings := make([]Finding, 0, len(losses))
	for _, loss := range losses {
		findings = append(findings, Finding{
			Level:     Problem,
			Aggregate: aggregate,
			Topic:     loss.Topic,
			Setting:   "topic ID",
			Want:      loss.Recorded,
			Got:       loss.Actual,
			Message:   lossError(aggregate, []Loss{loss}).Error(),
		})
	}

	return findings
}
