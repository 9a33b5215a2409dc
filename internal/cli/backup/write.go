package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// batchBytes is the approximate size of a transaction, in memory.
var batchBytes = 24 << 20

// debt is what a consumer had not done, for looking events up.
type debt struct {
	name string
	// offsets are by partition. otherwise is the offset in the partitions that it had never read.
	offsets   map[event.Position]int64
	otherwise int64
	events    map[event.Position][]string
	// wants are the event types that it needs, by log.
	wants map[string][]string
}

func debtOf(name string, d runner.Pending, fromStart bool, wants map[string][]string) *debt {
	out := &debt{name: name, offsets: map[event.Position]int64{}, events: map[event.Position][]string{}, wants: wants}
	if !fromStart {
		out.otherwise = math.MaxInt64
	}

	for _, at := range d.Offsets {
		out.offsets[event.Position{Aggregate: at.Aggregate, Partition: at.Partition}] = at.Offset
	}

	for _, e := range d.Events {
		out.events[e.Event] = e.Commands
	}

	return out
}

// wantsEvent reports whether the consumer needs events of this type.
func (d *debt) wantsEvent(placed *event.Envelope) bool {
	return slices.Contains(d.wants[placed.Address().Log()], placed.Type)
}

// has reports whether the consumer had not read an event of a former log yet, or else had set it aside, with these
// commands.
func (d *debt) has(log string, was, placed *event.Envelope) (unread, aside bool, commands []string) {
	if !d.wantsEvent(placed) {
		return false, false, nil
	}

	at := event.Position{Aggregate: log, Partition: was.Partition}
	next, known := d.offsets[at]
	at.Offset = was.Offset
	if !known {
		next = d.otherwise
	}
	if was.Offset >= next {
		return true, false, nil
	}

	commands, aside = d.events[at]
	return false, aside, commands
}

// debts returns those of the program's reactors and subscribers that get offsets. For another store's events, all do,
// and owe nothing.
func (r *Restorer) debts() (ofReactors, ofSubscribers []*debt) {
	recorded := cmp.Or(r.last, &manifest{})
	add := func(to []*debt, name string, d runner.Pending, fromStart bool, wants map[string][]string) []*debt {
		if len(d.Offsets)+len(d.Events) == 0 { // the program that took the backup may not have had it
			d = recorded.Others[name]
		}

		// it had never run, so it starts as it does in any system
		if r.last != nil && len(d.Offsets)+len(d.Events) == 0 {
			return to
		}

		return append(to, debtOf(name, d, fromStart && r.last != nil, wants))
	}
	for _, x := range r.Program.Reactors {
		ofReactors = add(ofReactors, x.Name, recorded.Reactors[x.Name], x.First == reactor.Start, x.Wants)
	}

	for _, x := range r.Program.Subscribers {
		ofSubscribers = add(ofSubscribers, x.Name, recorded.Subscribers[x.Name], x.FromStart, x.Projection.Wants)
	}

	return ofReactors, ofSubscribers
}

// writer writes the commands in transactions.
type writer struct {
	*Restorer
	producer *kgo.Client
	enc      record.Encoder
	reactors []*debt
	// records are those of the next transaction, and pending those among them that a consumer may not have handled.
	records []*kgo.Record
	pending []pendingEvent
	bytes   int
}

type pendingEvent struct {
	log         string
	was, placed *event.Envelope
	record      *kgo.Record
}

// fill does all that changes the system.
func (r *Restorer) fill(ctx context.Context) error {
	if _, err := app.ApplyTopology(ctx, r.Settings, r.topology, r.Program.Logs); err != nil {
		return err
	}

	if err := r.topology.CheckIdle(ctx); err != nil {
		return err
	}

	if _, err := app.SchemaHistory(r.client, r.Settings).Record(ctx, r.Program.Types); err != nil {
		return err
	}

	w := &writer{Restorer: r}
	w.reactors, _ = r.debts()
	var err error
	if w.enc.Format, err = app.RecordFormat(ctx, r.Settings, r.Program.Logs); err != nil {
		return err
	}

	if w.producer, err = kafkaclient.New(append(r.producing(), kgo.TransactionalID(r.prefix+".restore"),
		kgo.TransactionTimeout(30*time.Second))...); err != nil {
		return err
	}
	defer w.producer.Close()
	// This ends an earlier restore, whether it is dead or not. Only then is its progress final.
	if _, _, err := w.producer.ProducerID(ctx); err != nil {
		return fmt.Errorf("%w: take over the transactional ID %s.restore: %w", event.ErrUnavailable, r.prefix, err)
	}

	if _, err := r.load(ctx); err != nil || r.state.Done {
		return err
	}

	var n int64
	remembered := r.windowBegins()
	err = r.each(ctx, newExcluder(r.Options), func(c *command, placed []event.Envelope) error {
		for _, b := range r.backlogs {
			b.mark(c, placed)
		}

		n++
		if n <= r.state.Commands {
			return nil
		}

		w.add(c, placed, remembered)
		if w.bytes < batchBytes && n < r.total {
			return nil
		}

		r.state.Commands = n
		defer r.Progress("writing", n, r.total)
		return w.commit(ctx)
	})
	if err == nil {
		err = w.finish(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w\nThe restore is incomplete, and no role starts. Repeat the command to continue", err)
	}

	return nil
}

// producing returns the options of a client that writes.
func (r *Restorer) producing() []kgo.Opt {
	return append(slices.Clip(r.kafka), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(5*time.Millisecond), kgo.RecordDeliveryTimeout(30*time.Second),
		kgo.ProducerBatchMaxBytes(int32(max(1<<20, r.eventBytes+64<<10))))
}

// add adds the records of a command. It gets an outcome if processors are to remember it with its digest.
func (w *writer) add(c *command, placed []event.Envelope, remembered time.Time) {
	last := &placed[len(placed)-1]
	topics := w.topics(last.Address().Log())
	subject := last.Subject()
	o := event.Outcome{
		Tenant:        subject.Tenant,
		Boundary:      subject.Boundary,
		Aggregate:     subject.Aggregate,
		Stream:        subject.Stream,
		CommandID:     last.CausationID,
		Kind:          event.Accepted,
		Version:       last.Version,
		Digest:        c.digest,
		CorrelationID: last.CorrelationID,
		Principal:     last.Principal,
		RecordedTime:  last.RecordedTime,
		Partition:     last.Partition,
		CommandOffset: last.CommandOffset,
	}
	o.Origin = last.Origin
	for i := 0; i < len(placed) && !c.eventless(); i++ {
		e := &placed[i]
		if e.Data == nil {
			e.Data = []byte{}
		}

		rec := w.enc.Event(e, topics.Events)
		w.records = append(w.records, rec)
		w.pending = append(w.pending, pendingEvent{c.log, &c.events[i], e, rec})
		w.bytes = w.bytes + len(e.Data) + 2000
		o.Events = append(o.Events, e.Ref())
		o.Position = event.Position{Aggregate: e.Address().Log(), Partition: e.Partition, Offset: e.CommandOffset}
	}

	if c.digest != nil && c.recorded().After(remembered) {
		w.records = append(w.records, w.enc.Outcome(&o, topics.Outcomes))
		w.bytes = w.bytes + 1000
	}
}

// commit writes a transaction. The offsets of events are known once they are written, so what refers to them follows.
func (w *writer) commit(ctx context.Context) error {
	err := w.producer.BeginTransaction()
	if err == nil {
		err = w.producer.ProduceSync(ctx, w.records...).FirstErr()
	}

	if err == nil {
		more := w.owed()
		err = w.producer.ProduceSync(ctx, append(more, topology.RestoreRecord(w.prefix, w.state.text()))...).FirstErr()
	}

	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	if err = errors.Join(err, w.producer.EndTransaction(ending, kgo.TransactionEndTry(err == nil))); err != nil {
		return fmt.Errorf("write events: %w", err)
	}

	w.enc.Reset()
	w.records = w.records[:0]
	w.pending = w.pending[:0]
	w.bytes = 0
	return nil
}

// owed returns the dead letters for the written events that reactors had not handled.
func (w *writer) owed() (records []*kgo.Record) {
	for _, p := range w.pending {
		p.placed.Offset = p.record.Offset
		for _, d := range w.reactors {
			if unread, aside, commands := d.has(p.log, p.was, p.placed); unread || aside {
				records = append(records, reactors.PendingRecord(w.prefix, d.name, p.was, p.placed, commands))
				w.state.Owed[d.name]++
			}
		}
	}

	return records
}
