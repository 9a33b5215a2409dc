package app

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/telemetry/commandstats"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// fresh is how old a measurement may be. All callers share one, so that many browsers cost as much as one.
	fresh = time.Second
	// watching is how long after a request events are still timed.
	watching = 10 * time.Second
	// recent is how old the last measurement may be for a rate.
	recent = 10 * time.Second
	// slowest is the longest time until an event can be read that is measured.
	slowest = 10 * time.Second
	// reactorsEvery is how often the reactors' parked events are read from Kafka.
	reactorsEvery = 15 * time.Second
	// listedStreams is how many parked streams of a consumer are listed.
	listedStreams = 20
)

// pipeline measures the whole system from what all roles leave in Kafka and PostgreSQL, so it needs no connection to
// them. It implements api.Pipeline.
type pipeline struct {
	p *Process
	// decided measures by aggregate type, visible by projection.
	decided, visible commandstats.Meter
	// progress has the projections whose events can be timed.
	progress map[string]api.Progress
	// asked is when somebody last asked for the status, in nanoseconds since 1970. latest passes on an outcome to time.
	asked  atomic.Int64
	latest chan event.Outcome

	// mu is held during a measurement, so that others wait for its result.
	mu   sync.Mutex
	last *api.PipelineStatus
	// err is that of a measurement that failed at failedAt.
	err      error
	failedAt time.Time
	sums     map[string]int64 // the records that each consumer had processed by then
	rests    map[spot]rest
	parked   map[string][]api.Parking // by reactor
	parkedAt time.Time
}

func newPipeline(p *Process) *pipeline {
	return &pipeline{
		p:      p,
		latest: make(chan event.Outcome, 1),
		sums:   map[string]int64{},
		rests:  map[spot]rest{},
		parked: map[string][]api.Parking{},
	}
}

// Status implements api.Pipeline.
func (f *pipeline) Status(ctx context.Context) (*api.PipelineStatus, error) {
	f.asked.Store(time.Now().UnixNano())
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case ctx.Err() != nil: // it has waited for too long
		return nil, ctx.Err()
	case f.last != nil && time.Since(f.last.Time) < fresh:
		return f.last, nil
	case f.err != nil && time.Since(f.failedAt) < fresh:
		return nil, f.err
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second) // others may wait for it
	defer cancel()
	s, err := f.measure(ctx)
	f.err, f.failedAt = err, time.Now()
	if err == nil {
		f.last = s
	}

	return s, err
}

func (f *pipeline) measure(ctx context.Context) (*api.PipelineStatus, error) {
	var progress []pgstore.Progress
	var parked []pgstore.DeadLetteredStream
	var ends kadm.ListedOffsets
	prefix := f.p.Settings.General.Prefix
	var topics []string
	for _, t := range f.p.Program.Logs {
		names := topology.TopicsOf(prefix, t.Name)
		topics = append(topics, names.Commands, names.Events, names.Outcomes)
	}

	reading, in := errgroup.WithContext(ctx)
	reading.Go(func() (err error) { progress, err = f.p.Store.Progress(in); return err })
	reading.Go(func() (err error) { parked, err = f.p.Store.DeadLetteredStreams(in, listedStreams); return err })
	reading.Go(func() (err error) {
		if ends, err = f.p.admin.ListCommittedOffsets(in, topics...); err != nil {
			err = fmt.Errorf("%w: list the ends of the log: %w", event.ErrUnavailable, err)
		}

		return err
	})
	if err := reading.Wait(); err != nil {
		return nil, err
	}

	var ids []string // of the groups
	for _, s := range progress {
		ids = append(ids, runner.GroupID(prefix, s.Projection, s.Version))
	}

	inKafka := []string{commandGroup(f.p.Settings)} // whose progress is there
	for _, r := range f.p.reactors {
		inKafka = append(inKafka, runner.GroupID(prefix, r.Name(), 1))
	}

	slices.Sort(ids)
	owners, err := f.owners(ctx, append(slices.Compact(ids), inKafka...))
	if err != nil {
		return nil, err
	}

	offsets := f.p.admin.FetchManyOffsets(ctx, inKafka...)
	for _, id := range inKafka {
		if err := offsets[id].Err; unknown(err) {
			return nil, fmt.Errorf("%w: read the offsets of the consumer group %s: %w", event.ErrUnavailable, id, err)
		}
	}

	out := &api.PipelineStatus{Time: time.Now().UTC()}
	for _, t := range f.p.Program.Logs {
		a := f.flow(t.Name)
		a.Partitions = f.behind(ctx, owners[inKafka[0]], offsets[inKafka[0]].Fetched, ends,
			topology.TopicsOf(prefix, t.Name).Commands)
		a.Waiting = lagOf(a.Partitions)
		out.Aggregates = append(out.Aggregates, a)
	}

	for i := range f.p.projections {
		out.Consumers = append(out.Consumers, f.projection(ctx, &f.p.projections[i], progress, parked, ends, owners))
	}

	f.readParked(ctx)
	for _, r := range f.p.reactors {
		id := runner.GroupID(prefix, r.Name(), 1)
		c := api.Consumer{
			Name:    r.Name(),
			Kind:    "reactor",
			Running: owners[id].found,
			Streams: f.parked[r.Name()],
			Parked:  len(f.parked[r.Name()]),
		}
		for _, t := range f.p.Program.Logs {
			topic := topology.TopicsOf(prefix, t.Name).Events
			if _, reads := offsets[id].Fetched[topic]; reads {
				c.Reads = append(c.Reads, f.reads(t.Name, f.behind(ctx, owners[id], offsets[id].Fetched, ends, topic)))
			}
		}

		out.Consumers = append(out.Consumers, c)
	}

	f.rates(out, ends)
	return out, nil
}

// rates adds how fast each consumer is, compared with the last measurement, and how fresh its data is.
func (f *pipeline) rates(out *api.PipelineStatus, ends kadm.ListedOffsets) {
	now := map[string]int64{}
	for i := range out.Consumers {
		c := &out.Consumers[i]
		for _, r := range c.Reads {
			c.Lag += r.Lag
			for _, end := range ends[topology.TopicsOf(f.p.Settings.General.Prefix, r.Aggregate).Events] {
				now[c.Name] += end.Offset
			}
		}

		now[c.Name] -= c.Lag
		if f.last != nil {
			if since := out.Time.Sub(f.last.Time).Seconds(); since < recent.Seconds() {
				c.Rate = max(0, float64(now[c.Name]-f.sums[c.Name])/since)
			}
		}

		n := f.visible.Of(c.Name)
		c.P50, c.P99 = n.P50.Seconds(), n.P99.Seconds()
		c.Streams = append([]api.Parking{}, c.Streams[:min(len(c.Streams), listedStreams)]...)
	}

	f.sums = now
}

// flow returns what is known about the commands of an aggregate type from their outcomes.
func (f *pipeline) flow(aggregate string) api.AggregateFlow {
	n := f.decided.Of(aggregate)
	a := api.AggregateFlow{
		Aggregate: aggregate,
		Commands:  n.Commands,
		Events:    n.Events,
		Minute:    n.Minute,
		P50:       n.P50.Seconds(),
		P99:       n.P99.Seconds(),
		Refused:   n.Refused,
		Refusals:  []api.Refusal{},
	}
	for i := range n.Refusals {
		r := api.RefusalOf(&n.Refusals[i])
		r.Stream = string(n.Refusals[i].Address().Key()) // in this log
		a.Refusals = append(a.Refusals, r)
	}

	return a
}

// projection returns the status of a projection, whose progress is in PostgreSQL.
func (f *pipeline) projection(
	ctx context.Context,
	x *projection,
	progress []pgstore.Progress,
	parked []pgstore.DeadLetteredStream,
	ends kadm.ListedOffsets,
	owners map[string]group,
) api.Consumer {
	c := api.Consumer{
		Name:        x.runner.Name,
		Kind:        string(x.kind),
		Rebuildable: x.kind != Subscriber,
		Reads:       []api.ConsumerOf{},
	}
	reads := map[string]map[int32]*api.FlowPartition{}
	for _, s := range progress {
		if s.Projection != c.Name {
			continue
		}

		names := topology.TopicsOf(x.runner.Prefix, s.Aggregate)
		topic := map[runner.Source]string{runner.Events: names.Events, runner.Outcomes: names.Outcomes}[s.Source]
		end, _ := ends.Lookup(topic, s.Partition)
		g := owners[runner.GroupID(x.runner.Prefix, c.Name, s.Version)]
		if s.State == rebuild.Building {
			if c.Rebuild == nil {
				c.Rebuild = &api.Rebuild{Version: s.Version}
			}

			lag := max(0, end.Offset-s.Next)
			c.Rebuild.Done = c.Rebuild.Done + end.Offset - lag
			c.Rebuild.Total = c.Rebuild.Total + end.Offset
			continue
		}

		c.Running = g.found
		if s.Aggregate == "" {
			continue
		}
		if reads[s.Aggregate] == nil {
			reads[s.Aggregate] = map[int32]*api.FlowPartition{}
		}
		if reads[s.Aggregate][s.Partition] == nil {
			reads[s.Aggregate][s.Partition] = &api.FlowPartition{Partition: s.Partition}
		}

		p := reads[s.Aggregate][s.Partition]
		p.Owner = cmp.Or(p.Owner, g.owners[topic][s.Partition])
		p.Lag = p.Lag + f.left(ctx, spot{g.id, topic, s.Partition}, s.Next, end.Offset)
	}

	for _, t := range f.p.Program.Logs {
		var parts []api.FlowPartition
		for _, p := range reads[t.Name] {
			parts = append(parts, *p)
		}

		if parts != nil {
			c.Reads = append(c.Reads, f.reads(t.Name, sorted(parts)))
		}
	}

	for _, s := range parked {
		if s.Projection == c.Name {
			c.Parked = s.All
			c.Streams = append(c.Streams, api.Parking{
				Aggregate: s.Aggregate,
				Stream:    string(s.Stream),
				Events:    s.Events,
				Reason:    s.Reason,
				Since:     s.Since.UTC(),
				Retry:     s.Retry,
			})
		}
	}

	return c
}

func (f *pipeline) reads(aggregate string, parts []api.FlowPartition) api.ConsumerOf {
	return api.ConsumerOf{Aggregate: aggregate, Lag: lagOf(parts), Partitions: parts}
}

// readParked reads the parked events of the reactors, which are in Kafka, now and then. If that fails, the last ones
// count.
func (f *pipeline) readParked(ctx context.Context) {
	if time.Since(f.parkedAt) < reactorsEvery {
		return
	}

	f.parkedAt = time.Now()
	// what was measured before it may have taken long
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	for _, r := range f.p.reactors {
		events, err := r.DeadLetters(ctx)
		if err != nil {
			f.p.Log.Warn("the parked events of a reactor cannot be read", "reactor", r.Name(), "error", err)
			continue
		}

		streams := map[string]*api.Parking{}
		for _, e := range events {
			key := e.Aggregate + "/" + string(e.Stream)
			if streams[key] == nil && !e.Dropped {
				streams[key] = &api.Parking{
					Aggregate: e.Aggregate,
					Stream:    string(e.Stream),
					Reason:    e.Reason,
					Since:     e.DeadLetteredAt.UTC(),
					Retry:     e.Retry,
				}
			}

			if streams[key] != nil {
				streams[key].Events++
			}
		}

		var all []api.Parking
		for _, key := range slices.Sorted(maps.Keys(streams)) {
			all = append(all, *streams[key])
		}

		f.parked[r.Name()] = all
	}
}

// Retry implements api.Pipeline.
func (f *pipeline) Retry(ctx context.Context, consumer, aggregate string, stream event.StreamKey) (int, error) {
	n, err := f.p.retryParked(ctx, ParkedRequest{Projection: consumer, Aggregate: aggregate, Stream: stream})
	if err == nil && n == 0 {
		err = fmt.Errorf("%w: no such events are parked", event.ErrNotFound)
	}

	f.forget()
	return n, err
}

// Rebuild implements api.Pipeline.
func (f *pipeline) Rebuild(ctx context.Context, consumer string) (int, error) {
	x, err := f.p.find(consumer)
	if err != nil {
		return 0, err
	}

	if x.kind == Subscriber {
		return 0, fmt.Errorf("%w: a subscriber is not built again, because it would repeat what it has done",
			event.ErrNotFound)
	}

	v, err := f.p.beginVersion(ctx, VersionRequest{Projection: consumer})
	f.forget()
	return v.Version, err
}

// forget makes the next status a new one.
func (f *pipeline) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last, f.parkedAt = nil, time.Time{}
}
