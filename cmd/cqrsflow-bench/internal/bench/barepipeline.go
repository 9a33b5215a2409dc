package bench

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// pipelineBatch is the maximum number of commands in a transaction of the bare pipeline.
const pipelineBatch = 5000

// pipeline is the floor of the benchmark "shop": the least that a program must do to take a command from HTTP through
// a Kafka transaction to a row. It has the shop's decider, records and rows, and commits as the processor does. It has
// no validation, policies, deduplication, local store, checkpoints or other read models, and any error stops it.
type pipeline struct {
	db         *Database
	env        *environment
	partitions int32
	// reader reads events and outcomes.
	reader *kafkaclient.Reader
	// commands writes commands.
	commands *kgo.Client

	// outcomes has a channel of wire.Outcome for each request that waits for its outcome, by command ID.
	outcomes sync.Map
	// written is the version of each order's row. rowsChanged is closed and replaced when written changes.
	mu          sync.Mutex
	written     map[event.StreamID]event.Version
	rowsChanged chan struct{}
}

// newPipeline creates the topics, the table and the Kafka clients of a pipeline. The caller must call run, which closes
// the clients.
func newPipeline(ctx context.Context, s *setup) (*pipeline, error) {
	topics := topology.TopicsOf(s.env.prefix, orderType.Name)
	s.env.topics = topics
	if err := s.createTopics(ctx, topics.Commands, topics.Events, topics.Outcomes); err != nil {
		return nil, err
	}

	if err := s.db.createStates(ctx, "pipeline"); err != nil {
		return nil, err
	}

	commands, err := kafkaclient.New(append(slices.Clip(s.kafka),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
	if err != nil {
		return nil, err
	}

	reader, err := kafkaclient.NewReader(s.kafka, kgo.ConsumeTopics(topics.Events, topics.Outcomes))
	if err != nil {
		commands.Close()
		return nil, err
	}

	return &pipeline{
		db:          s.db,
		env:         s.env,
		partitions:  int32(s.cfg.peerPartitions),
		reader:      reader,
		commands:    commands,
		written:     map[event.StreamID]event.Version{},
		rowsChanged: make(chan struct{}),
	}, nil
}

// run decides commands and writes rows until ctx ends or an error occurs.
func (p *pipeline) run(ctx context.Context, kafka []kgo.Opt) error {
	defer p.commands.Close()
	defer p.reader.Close()
	session, err := txn.Open(ctx, txn.Config{
		Kafka:    kafka,
		Consumer: []kgo.Opt{kgo.ConsumeTopics(p.env.topics.Commands)},
		Group:    p.env.prefix,
		ID:       p.env.prefix,
		Timeout:  10 * time.Second,
		Hanging:  txn.Hanging{Log: p.env.run.Logger},
		Written:  func() kadm.TopicsSet { return nil },
		Assigned: func(*kgo.Client, map[string][]int32) {},
		Revoked:  func(map[string][]int32) {},
	})
	if err != nil {
		return err
	}
	defer func() { _ = session.Close() }() // the group is deleted afterwards

	events := make(chan []*kgo.Record, pipelineBatch)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return p.decideCommands(ctx, session) })
	group.Go(func() error { return p.read(ctx, events) })
	group.Go(func() error { return p.writeRows(ctx, events) })
	return group.Wait()
}

// decideCommands runs one transaction for each poll.
func (p *pipeline) decideCommands(ctx context.Context, session *txn.Session) error {
	states := map[event.StreamID]aggregates.Snapshot{}
	var enc record.Encoder
	var names record.Names
	for {
		fetches := session.Poll(ctx, pipelineBatch)
		if err := fetches.Err(); err != nil {
			return err
		}

		tx, err := session.Begin(ctx)
		if err != nil {
			return err
		}

		for rec := range fetches.RecordsAll() {
			command, contentType, err := record.ParseCommand(rec, orderType.Name, false, &names)
			if err != nil {
				return err
			}

			events, outcome, err := decideBare(states, &command, contentType, rec)
			if err != nil {
				return err
			}

			input := txn.Input{Topic: rec.Topic, Partition: rec.Partition}
			for i := range events {
				tx.Produce(input, enc.Event(&events[i], p.env.topics.Events))
			}

			tx.Produce(input, enc.Outcome(&outcome, p.env.topics.Outcomes))
		}

		if err := tx.Flush(ctx); err != nil {
			return err
		}

		if err := tx.Commit(ctx); err != nil {
			return err
		}

		enc.Reset()
	}
}

// decideBare decides a command, and updates the state of its order.
func decideBare(
	states map[event.StreamID]aggregates.Snapshot,
	command *wire.Command,
	contentType string,
	rec *kgo.Record,
) (events []event.Envelope, outcome wire.Outcome, err error) {
	body, err := orderType.Codec.DecodeCommand(command.Type, contentType, rec.Value)
	if err != nil {
		return nil, outcome, err
	}

	stream := event.StreamID(strings.Clone(string(command.Stream)))
	order, exists := states[stream]
	if !exists {
		order = orderType.EmptySnapshot()
	}

	bodies, err := orderType.Decide(*command, body, order.State)
	if err != nil {
		return nil, outcome, err
	}

	now := time.Now().UTC()
	for i, eventBody := range bodies {
		order.State = orderType.Funcs.Apply(order.State, eventBody)
		order.Version++
		envelope := event.Envelope{
			Aggregate:     orderType.Name,
			Stream:        stream,
			Version:       order.Version,
			Time:          command.Time,
			RecordedTime:  now,
			CausationID:   command.ID,
			CommandOffset: rec.Offset,
			LastOfCommand: i == len(bodies)-1,
			Partition:     rec.Partition,
		}
		envelope.Type, envelope.ContentType, envelope.Data, err = orderType.Codec.EncodeEvent(nil, eventBody)
		if err != nil {
			return nil, outcome, err
		}

		events = append(events, envelope)
	}

	states[stream] = order
	outcome = wire.Outcome{
		Aggregate:     orderType.Name,
		Stream:        stream,
		CommandID:     command.ID,
		Kind:          event.Accepted,
		Version:       order.Version,
		RecordedTime:  now,
		Partition:     rec.Partition,
		CommandOffset: rec.Offset,
	}
	outcome.State, err = orderType.Codec.EncodeState(nil, order.State)
	return events, outcome, err
}

// read passes outcomes to the requests that wait for them, and events to the channel.
func (p *pipeline) read(ctx context.Context, events chan<- []*kgo.Record) error {
	var names record.Names
	for {
		fetches := p.reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}

		var polledEvents []*kgo.Record
		for rec := range fetches.RecordsAll() {
			if rec.Topic == p.env.topics.Events {
				polledEvents = append(polledEvents, rec)
				continue
			}

			outcome, err := record.ParseOutcome(rec, orderType.Name, &names)
			if err != nil {
				return err
			}

			if waiting, ok := p.outcomes.LoadAndDelete(outcome.CommandID); ok {
				waiting.(chan wire.Outcome) <- outcome
			}
		}

		if len(polledEvents) == 0 {
			continue
		}

		select {
		case events <- polledEvents:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// writeRows applies all events that have arrived, and writes the changed rows with one statement.
func (p *pipeline) writeRows(ctx context.Context, events <-chan []*kgo.Record) error {
	upsert := strings.Replace(bareUpsert, "bare.states", "pipeline.states", 1)
	rows := map[event.StreamID]Row{}
	for {
		var batch []*kgo.Record
		select {
		case batch = <-events:
		case <-ctx.Done():
			return ctx.Err()
		}

		for len(events) > 0 {
			batch = append(batch, <-events...)
		}

		changed, err := applyEvents(rows, batch)
		if err != nil {
			return err
		}

		columns, err := columnsOf(p.db.List, changed)
		if err != nil {
			return err
		}

		if _, err := p.db.Store.Pool().Exec(ctx, upsert, columns...); err != nil {
			return err
		}

		p.announce(changed)
	}
}

// applyEvents applies events to the rows, and returns the changed rows.
func applyEvents(rows map[event.StreamID]Row, events []*kgo.Record) ([]Row, error) {
	changedIDs := map[event.StreamID]bool{}
	for _, rec := range events {
		var envelope event.Envelope
		err := record.ParseEvent(rec, orderType.Name, nil, &envelope)
		if err != nil {
			return nil, err
		}

		row, exists := rows[envelope.Stream]
		if !exists {
			id := event.StreamID(strings.Clone(string(envelope.Stream)))
			row = Row{ID: id, Snapshot: orderType.EmptySnapshot(), Created: envelope.RecordedTime}
		}

		if row.Snapshot, err = orderType.Extend(row.Snapshot, &envelope); err != nil {
			return nil, err
		}

		rows[row.ID] = row
		changedIDs[row.ID] = true
	}

	var changed []Row
	for id := range changedIDs {
		changed = append(changed, rows[id])
	}

	return changed, nil
}

// announce wakes the requests that wait for rows.
func (p *pipeline) announce(rows []Row) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, row := range rows {
		p.written[row.ID] = row.Version
	}

	close(p.rowsChanged)
	p.rowsChanged = make(chan struct{})
}

// handler returns the pipeline's two endpoints, which the benchmark's clients call as they call the shop's.
func (p *pipeline) handler() http.Handler {
	respond := func(handle func(http.Header, *http.Request) ([]byte, error)) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			state, err := handle(w.Header(), r)
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}

			_, _ = w.Write(state) // the client reports a failed write
		}
	}
	mux := http.NewServeMux()
	mux.Handle("POST /v1/orders/{id}/{command}", respond(p.handleCommand))
	mux.Handle("GET /v1/orders/{id}", respond(p.handleRead))
	return mux
}

// handleCommand publishes a command, waits for its outcome, and returns the state as JSON. The position in the response
// header is the order's version.
func (p *pipeline) handleCommand(response http.Header, r *http.Request) ([]byte, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}

	commandType, _ := orderType.Command(r.PathValue("command"))
	command := wire.Command{
		ID:        r.Header.Get("Idempotency-Key"),
		Type:      commandType.Type,
		Aggregate: orderType.Name,
		Stream:    event.StreamID(r.PathValue("id")),
		Time:      time.Now(),
	}
	outcomes := make(chan wire.Outcome, 1)
	p.outcomes.Store(command.ID, outcomes)
	var enc record.Encoder
	partition := topology.PartitionOf(command.Stream, p.partitions)
	rec := enc.Command(&command, p.env.topics.Commands, partition, codec.ContentTypeJSON, body)
	if err := p.commands.ProduceSync(r.Context(), rec).FirstErr(); err != nil {
		return nil, err
	}

	select {
	case outcome := <-outcomes:
		state, err := orderType.Codec.DecodeState(outcome.State)
		if err != nil {
			return nil, err
		}

		response.Set("Cqrs-Position", fmt.Sprint(outcome.Version))
		return orderType.Codec.JSON(state)
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// handleRead waits until an order's row has the requested version, and reads it.
func (p *pipeline) handleRead(_ http.Header, r *http.Request) (state []byte, err error) {
	id := r.PathValue("id")
	version, err := strconv.Atoi(r.Header.Get("Cqrs-After"))
	if err != nil {
		return nil, err
	}

	if err := p.awaitRow(r.Context(), event.StreamID(id), event.Version(version)); err != nil {
		return nil, err
	}

	err = p.db.Store.Pool().QueryRow(r.Context(), `SELECT state FROM pipeline.states WHERE id = $1`, id).Scan(&state)
	return state, err
}

// awaitRow waits until an order's row has at least the version.
func (p *pipeline) awaitRow(ctx context.Context, id event.StreamID, version event.Version) error {
	for {
		p.mu.Lock()
		written := p.written[id]
		changed := p.rowsChanged
		p.mu.Unlock()
		if written >= version {
			return nil
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
