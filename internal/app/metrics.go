package app

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/producer/processor"
)

// metrics are the metrics of the engines, which do not depend on Prometheus. They call hooks for events, and their
// state is read at each scrape. Labels never contain IDs.
type metrics struct {
	outcomes     *prometheus.CounterVec
	transactions *prometheus.HistogramVec
	batch        prometheus.Histogram
	loads        *prometheus.CounterVec
	restores     *prometheus.HistogramVec
	restored     *prometheus.CounterVec
	unheard      *prometheus.CounterVec
	panics       *prometheus.CounterVec
	denials      *prometheus.CounterVec
	reloads      *prometheus.CounterVec
	variants     *prometheus.CounterVec
	applied      *prometheus.CounterVec
	parked       *prometheus.CounterVec
	apply        *prometheus.HistogramVec
	commands     *prometheus.HistogramVec
	unanswered   *prometheus.CounterVec
	expiring     *prometheus.GaugeVec

	mu struct {
		sync.Mutex
		drivers  []*rebuild.Driver
		reactors []*reactors.Reactor
	}
}

// Seconds are the buckets of durations, from half a millisecond to 16 s.
var Seconds = prometheus.ExponentialBuckets(0.0005, 2, 16)

func newMetrics() *metrics {
	m := &metrics{
		outcomes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_command_outcomes_total",
			Help: "Commands by outcome.",
		}, []string{"aggregate", "kind", "replayed"}),
		transactions: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "cqrsflow_transaction_seconds",
			Help: "Duration of the processor's transactions.", Buckets: Seconds,
		}, []string{"committed"}),
		batch: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "cqrsflow_transaction_commands",
			Help: "Commands per transaction.", Buckets: prometheus.ExponentialBuckets(1, 4, 9),
		}),
		loads: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_streams_loaded_total",
			Help: "Streams that the processor loaded to decide commands, by whether they came from its cache or the " +
				"local store.",
		}, []string{"aggregate", "from"}),
		restores: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "cqrsflow_restore_seconds",
			Help:    "Time from the assignment of a partition until it serves.",
			Buckets: prometheus.ExponentialBuckets(0.01, 2, 16),
		}, []string{"aggregate"}),
		restored: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_restored_events_total",
			Help: "Events read to restore partitions.",
		}, []string{"aggregate"}),
		unheard: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_caused_commands_refused_total",
			Help: "Commands with a cause, such as an event that a reactor handled, that were not accepted.",
		}, []string{"aggregate", "code"}),
		panics: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_decider_panics_total",
			Help: "Panics in an aggregate's functions.",
		}, []string{"aggregate"}),
		variants: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_command_variants_total",
			Help: "Commands that name a variant, by whether it was used, or the default decided because the variant " +
				"was unsigned, unknown or failed.",
		}, []string{"aggregate", "result"}),
		denials: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_command_denials_total",
			Help: "Commands that were denied. The log has the principal and the policy.",
		}, []string{"aggregate", "code"}),
		reloads: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_policy_reloads_total",
			Help: "Reloads of policies after their files changed, by whether the new policies are used.",
		}, []string{"used"}),
		applied: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_projection_applied_total",
			Help: "Events and outcomes applied to read models.",
		}, []string{"projection", "source"}),
		parked: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "cqrsflow_projection_dead_letters_total",
			Help: "Events that projections and reactors have parked.",
		}, []string{"projection"}),
		apply: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "cqrsflow_projection_batch_seconds",
			Help: "Duration of applying a batch to a read model.", Buckets: Seconds,
		}, []string{"projection"}),
	}
	m.commands = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "cqrsflow_command_seconds",
		Help: "Time from publishing a command until its outcome is received.", Buckets: Seconds,
	}, []string{"aggregate"})
	m.unanswered = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "cqrsflow_commands_unanswered_total",
		Help: "Commands that had no outcome when their caller stopped waiting, after at least 5 s.",
	}, []string{"aggregate"})
	m.expiring = prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "cqrsflow_topic_expiring",
		Help: "1 for each setting by which Kafka would delete events, or other records that must be kept.",
	}, []string{"topic", "setting"})
	return m
}

func (m *metrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.expiring, m.commands, m.unanswered, m.outcomes, m.transactions, m.batch, m.loads,
		m.restores, m.restored,
		m.unheard, m.panics, m.denials, m.reloads, m.variants, m.applied, m.parked, m.apply,
		progress{m},
	}
}

// hooks returns the hooks for the command processor of these aggregate types.
func (m *metrics) hooks(aggregates []string) processor.Hooks {
	for _, a := range aggregates { // the first restore counts as an increase only if there was a 0 before
		m.restores.WithLabelValues(a)
	}

	return processor.Hooks{
		Outcome: func(aggregate string, kind event.Kind, replayed bool) {
			m.outcomes.WithLabelValues(aggregate, kind.String(), strconv.FormatBool(replayed)).Inc()
		},
		Transaction: func(commands int, took time.Duration, committed bool) {
			m.transactions.WithLabelValues(strconv.FormatBool(committed)).Observe(took.Seconds())
			m.batch.Observe(float64(commands))
		},
		Loaded: func(aggregate string, cached, read int) {
			m.loads.WithLabelValues(aggregate, "cache").Add(float64(cached))
			m.loads.WithLabelValues(aggregate, "store").Add(float64(read))
		},
		Restored: func(aggregate string, _ int32, events int64, took time.Duration) {
			m.restores.WithLabelValues(aggregate).Observe(took.Seconds())
			m.restored.WithLabelValues(aggregate).Add(float64(events))
		},
		ReactionRejected: func(aggregate, code string) { m.unheard.WithLabelValues(aggregate, code).Inc() },
		Variant:          func(aggregate, result string) { m.variants.WithLabelValues(aggregate, result).Inc() },
		Denied:           func(d processor.Denial) { m.denials.WithLabelValues(d.Aggregate, d.Code).Inc() },
		Panicked:         func(aggregate string) { m.panics.WithLabelValues(aggregate).Inc() },
	}
}

// longWait is the time after which a missing outcome means that no processor decides the command. Some callers wait for
// less time than a decision takes.
const longWait = 5 * time.Second

// answered is called by publishers when a command has an outcome or its caller stops waiting.
func (m *metrics) answered(aggregate string, took time.Duration, err error) {
	switch {
	case err == nil:
		m.commands.WithLabelValues(aggregate).Observe(took.Seconds())
	case took >= longWait && !errors.Is(err, context.Canceled):
		m.unanswered.WithLabelValues(aggregate).Inc()
	}
}

// reloaded is called when the policies' files have changed.
func (m *metrics) reloaded(used bool) { m.reloads.WithLabelValues(strconv.FormatBool(used)).Inc() }

// onBatch is called by projections after each batch.
func (m *metrics) onBatch(p runner.Progress) {
	m.applied.WithLabelValues(p.Projection, string(p.Partition.Source)).Add(float64(p.Events + p.Outcomes))
	m.apply.WithLabelValues(p.Projection).Observe(p.Took.Seconds())
	m.onParked(p.Projection, p.DeadLetters)
}

// onParked is called with the number of events that a projection or reactor has parked.
func (m *metrics) onParked(by string, events int) {
	if events > 0 {
		m.parked.WithLabelValues(by).Add(float64(events))
	}
}

// watch adds a projection, whose state is read at each scrape.
func (m *metrics) watch(d *rebuild.Driver) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.drivers = append(m.mu.drivers, d)
}

func (m *metrics) watchReactor(r *reactors.Reactor) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.reactors = append(m.mu.reactors, r)
}

// progress collects the current state of projections and reactors.
type progress struct{ m *metrics }

var (
	lagDesc = prometheus.NewDesc("cqrsflow_projection_lag_records",
		"Records between the checkpoint and the end of the log.",
		[]string{"projection", "version", "aggregate", "source", "partition"}, nil)
	ageDesc = prometheus.NewDesc("cqrsflow_projection_applied_through_seconds",
		"Unix time at which the last applied event was recorded.",
		[]string{"projection", "version", "aggregate", "source", "partition"}, nil)
	checkpointDesc = prometheus.NewDesc("cqrsflow_projection_checkpoint_offset",
		"Offset of the next record to process.",
		[]string{"projection", "version", "aggregate", "source", "partition"}, nil)
	orderedDesc = prometheus.NewDesc("cqrsflow_projection_ordered",
		"1 if the projection's partitions wait for each other, otherwise 0.", []string{"projection", "version"}, nil)
	parkedDesc = prometheus.NewDesc("cqrsflow_projection_dead_letter_streams",
		"Streams that projections and reactors have parked.", []string{"projection", "version"}, nil)
	foreignDesc = prometheus.NewDesc("cqrsflow_projection_foreign_records",
		"Records skipped since assignment because cqrsflow did not write them.", []string{"projection", "version"}, nil)
	reactedDesc = prometheus.NewDesc("cqrsflow_reactor_events_total",
		"Events that a reactor has handled.", []string{"reactor"}, nil)
	sentDesc = prometheus.NewDesc("cqrsflow_reactor_commands_total",
		"Commands that a reactor has sent.", []string{"reactor"}, nil)
)

func (s progress) Describe(c chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		lagDesc, ageDesc, checkpointDesc, orderedDesc, parkedDesc, foreignDesc,
		reactedDesc, sentDesc,
	} {
		c <- d
	}
}

func (s progress) Collect(c chan<- prometheus.Metric) {
	s.m.mu.Lock()
	drivers := s.m.mu.drivers
	reactors := s.m.mu.reactors
	s.m.mu.Unlock()
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		c <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	for _, d := range drivers {
		for _, r := range d.Runners() {
			collectRunner(r.Status(), gauge)
		}
	}

	for _, r := range reactors {
		st := r.Status()
		c <- prometheus.MustNewConstMetric(reactedDesc, prometheus.CounterValue, float64(st.Events), st.Name)
		c <- prometheus.MustNewConstMetric(sentDesc, prometheus.CounterValue, float64(st.Commands), st.Name)
		collectReactor(st, gauge)
	}
}

// collectReactor reports a reactor as a projection without a version, so that the same alerts cover it.
func collectReactor(st reactors.Status, gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	gauge(parkedDesc, float64(st.DeadLettered), st.Name, "")
	for _, p := range st.Partitions {
		labels := []string{st.Name, "", p.Aggregate, string(runner.Events), strconv.Itoa(int(p.Partition))}
		gauge(lagDesc, float64(p.Lag), labels...)
		gauge(checkpointDesc, float64(p.Next), labels...)
	}
}

func collectRunner(st runner.Status, gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	parked := 0
	foreign := int64(0)
	version := strconv.Itoa(st.Version)
	for _, p := range st.Partitions {
		labels := []string{
			st.Projection, version, p.Partition.Aggregate, string(p.Partition.Source),
			strconv.Itoa(int(p.Partition.Number)),
		}
		if p.Lag >= 0 {
			gauge(lagDesc, float64(p.Lag), labels...)
			gauge(checkpointDesc, float64(p.Checkpoint.Next), labels...)
		}

		if !p.AppliedThrough.IsZero() {
			gauge(ageDesc, float64(p.AppliedThrough.UnixMilli())/1e3, labels...)
		}

		parked += p.DeadLetteredStreams
		foreign += p.Foreign
	}

	gauge(parkedDesc, float64(parked), st.Projection, version)
	gauge(foreignDesc, float64(foreign), st.Projection, version)

	ordered := 0.0
	if st.Ordered {
		ordered = 1
	}

	gauge(orderedDesc, ordered, st.Projection, version)
}
