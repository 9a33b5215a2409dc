package reactors_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ciphertest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// deadLetterCommand dead-letters a command, as a processor does after it has failed to decide the command.
func deadLetterCommand(t *testing.T, log *logtest.Log, rec *kgo.Record, automatic bool) {
	t.Helper()
	c, _, _ := record.ParseCommand(rec, "customer", false, nil)
	c.Cause.Failures++
	p := record.DeadLetter{
		Cause:          c.Cause,
		CommandID:      c.ID,
		Command:        c.Type,
		Partition:      rec.Partition,
		Stream:         c.Address().Key(),
		Offset:         rec.Offset,
		Automatic:      automatic,
		DeadLetteredAt: time.Now(),
	}
	commit(t, log, p.Record(topology.TopicsOf("", "customer").DeadLetters))
}

func TestDeadLetteredCommandsAreSentAgain(t *testing.T) {
	t.Parallel()
	log := logtest.New(t, 2, "order", "customer")
	log.Append(t, "order", paid("o-1", "ada"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.ResendAfter = 5 * time.Millisecond
	r, _ := start(t, cfg)
	await := func(n int) []*kgo.Record {
		t.Helper()
		poll.Until(t, "the command is sent", func() bool { return len(commands(t, log)) >= n })
		all := commands(t, log)
		if len(all) != n || len(countByID(all)) != 1 {
			t.Fatalf("want %d commands with the same ID: %v", n, countByID(all))
		}

		return all
	}
	deadLetterCommand(t, log, await(1)[0], true)
	deadLetterCommand(t, log, await(2)[1], false) // now it waits for an operator
	list := listDeadLetters(t, r)
	require.Len(t, list, 1)
	require.Equal(t, jobs.SourceCommands, list[0].Source)
	require.EqualValues(t, "ada", list[0].Stream)
	require.EqualValues(t, 2, list[0].Attempts)

	require.NoError(t, change(t, r, jobs.Retry, list[0]))
	for _, verb := range []jobs.Verb{jobs.Retry, jobs.Drop} {
		require.ErrorContains(t, change(t, r, verb, list[0]), "may still be accepted", verb)
	}

	deadLetterCommand(t, log, await(3)[2], false)
	require.ErrorContains(t, change(t, r, jobs.Retry, list[0]), "has changed")
	changeStream(t, r, jobs.Drop, "ada")
	requireStates(t, r, jobs.Dropped)
	require.Equal(t, list[0].ID, listJobs(t, r)[0].ID)
}

// paying returns a reaction that sends a command of one type to each of the customers.
func paying(commandType string, customers ...event.StreamID) reactors.Reaction {
	return func(*event.Recorded) (commands []reactors.Command, _ error) {
		for _, customer := range customers {
			to := event.Address{Aggregate: "customer", Stream: customer}
			commands = append(commands,
				reactors.Command{To: to, Type: commandType, ContentType: codec.ContentTypeProtobuf, Data: []byte{}})
		}

		return commands, nil
	}
}

func TestDeadLetteredCommandIsNotReplacedByAnother(t *testing.T) {
	t.Parallel()
	const pay = "customer.v1.RecordPurchase"
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paidEncrypted(t, "o-1", "ada"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.Cipher = &ciphertest.Cipher{}
	cfg.React = paying(pay, "a", "b", "c")
	_, stop := start(t, cfg)
	awaitCommand(t, log)
	stop()
	deadLetterCommand(t, log, commands(t, log)[1], true)

	for name, test := range map[string]struct {
		react  reactors.Reaction
		erased bool
		reason string
	}{
		"erased event":                        {paying(pay, "a", "b", "c"), true, "have been erased"},
		"an earlier command is omitted":       {paying(pay, "b", "c"), false, "does not cause the same commands"},
		"one command fewer, the same stream":  {paying(pay, "b", "b"), false, "does not cause the same commands"},
		"another stream":                      {paying(pay, "a", "wrong", "c"), false, "does not cause"},
		"another type in the command's place": {paying("customer.v1.Other", "a", "b", "c"), false, "does not cause"},
	} {
		t.Run(name, func(t *testing.T) {
			cipher := &ciphertest.Cipher{}
			cipher.Erased.Store(test.erased)
			changed := cfg
			changed.Cipher = cipher
			changed.AcceptErased = true
			changed.React = test.react
			r, err := reactors.New(changed)
			require.NoError(t, err)

			err = retryAll(t, r)
			require.ErrorContains(t, err, test.reason)
			require.Len(t, commands(t, log), 3, "no further command may be sent")
			require.Len(t, listDeadLetters(t, r), 1, "the dead letter must remain")
		})
	}

	t.Run("the order of commands to different streams does not matter", func(t *testing.T) {
		changed := cfg
		changed.React = paying(pay, "a", "c", "b")
		r, err := reactors.New(changed)
		require.NoError(t, err)

		err = retryAll(t, r)
		require.NoError(t, err)
		sent := commands(t, log)
		require.Len(t, sent, 4)
		require.Equal(t, "b", string(sent[3].Key))
	})
}

const purchaseType = "customer.v1.RecordPurchase"

// crediting returns a reaction that sends commands with the given bodies to one customer.
func crediting(bodies ...string) reactors.Reaction {
	return func(*event.Recorded) (commands []reactors.Command, _ error) {
		for _, body := range bodies {
			to := event.Address{Aggregate: "customer", Stream: "ada"}
			commands = append(commands, reactors.Command{
				To: to, Type: purchaseType, ContentType: codec.ContentTypeProtobuf, Data: []byte(body),
			})
		}

		return commands, nil
	}
}

// reactOnce runs a reactor until it has reacted to one encrypted event. key is the secret of that event.
func reactOnce(t *testing.T, react reactors.Reaction, key string) (*logtest.Log, reactors.Config) {
	t.Helper()
	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", paidEncrypted(t, "o-1", "ada"))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	cfg.Cipher = &ciphertest.Cipher{Key: key}
	cfg.React = react
	_, stop := start(t, cfg)
	awaitCommand(t, log)
	stop()
	return log, cfg
}

// retryWith retries all dead letters with another release of the reaction.
func retryWith(t *testing.T, cfg reactors.Config, react reactors.Reaction) error {
	t.Helper()
	cfg.React = react
	r, err := reactors.New(cfg)
	require.NoError(t, err)
	return retryAll(t, r)
}

func TestARetryDoesNotRedirectACommand(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, paying(purchaseType, "listed"), "")
	deadLetterCommand(t, log, commands(t, log)[0], true)

	require.ErrorContains(t, retryWith(t, cfg, paying(purchaseType, "other")), "does not cause the same commands")
	require.Len(t, commands(t, log), 1)
}

func TestARetryNeedsTheSameOtherCommands(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("invalid 10", "20", "30"), "")
	deadLetterCommand(t, log, commands(t, log)[0], true)

	for _, bodies := range [][]string{{"20", "10", "30"}, {"20", "invalid 10", "30"}, {"10", "30", "20"}} {
		require.ErrorContains(t, retryWith(t, cfg, crediting(bodies...)), "does not cause the same commands", bodies)
	}

	require.Len(t, commands(t, log), 3)

	require.NoError(t, retryWith(t, cfg, crediting("10", "20", "30")), "the command itself may be corrected")
	require.Equal(t, "10", string(commands(t, log)[3].Value))
}

func causeOf(t *testing.T, rec *kgo.Record) wire.Cause {
	t.Helper()
	command, _, err := record.ParseCommand(rec, "customer", false, nil)
	require.NoError(t, err)
	return command.Cause
}

func TestTheChecksumOfOtherCommandsDependsOnTheDataKeys(t *testing.T) {
	t.Parallel()
	first, _ := reactOnce(t, crediting("name", "name"), "one key")
	second, _ := reactOnce(t, crediting("name", "name"), "another key")
	require.NotEqual(t, causeOf(t, commands(t, first)[0]).Others, causeOf(t, commands(t, second)[0]).Others)
}

// pendingAtStart returns what a backup records if the processor had decided no command at the backup's end.
func pendingAtStart(t *testing.T, log *logtest.Log, cfg reactors.Config) consumerinfo.Pending {
	t.Helper()
	system := consumerinfo.System{Logs: logtest.Types(t, "order", "customer"), Client: log.Admin, Kafka: log.Client()}
	cut := consumerinfo.Cut{{Aggregate: "order"}: 0, {Aggregate: "customer"}: 0}
	pending, err := reactors.Effects{Config: cfg}.PendingAt(t.Context(), system, cut)
	require.NoError(t, err)
	return pending
}

func TestABackupHasTheChecksumOfOtherCommands(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10", "20"), "")

	pending := pendingAtStart(t, log, cfg)
	require.Len(t, pending.Events, 1)
	require.NotEmpty(t, pending.Events[0].Commands[0].Others)
	require.Equal(t, causeOf(t, commands(t, log)[0]).Others, pending.Events[0].Commands[0].Others)
}

func TestABackupDoesNotScheduleADroppedCommand(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10"), "")
	deadLetterCommand(t, log, commands(t, log)[0], true)
	r, err := reactors.New(cfg)
	require.NoError(t, err)
	changeStream(t, r, jobs.Drop, "ada")

	require.Empty(t, pendingAtStart(t, log, cfg).Events, "the command failed and was dropped during the backup")

	deadLetterCommand(t, log, commands(t, log)[0], true)
	pending := pendingAtStart(t, log, cfg)
	require.Empty(t, pending.Events, "the command failed again after its drop")
	require.NotEmpty(t, pending.DeadCommands)
	require.True(t, pending.DeadCommands[0].Dropped)
}

func TestABackupLeavesOutCopiesOfCommands(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		outcome wire.Outcome
		pending int
	}{
		"an original":   {wire.Outcome{Kind: event.Accepted}, 1},
		"a repetition":  {wire.Outcome{Kind: event.Accepted, Replayed: true}, 0},
		"a failed copy": {wire.Outcome{Kind: event.Invalid, Code: wire.CodeWrongPartition}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log, cfg := reactOnce(t, crediting("10"), "")
			outcome := test.outcome
			outcome.Aggregate = "customer"
			outcome.Stream = "ada"
			outcome.CommandID = "any"
			outcome.CommandOffset = commands(t, log)[0].Offset
			outcome.RecordedTime = time.Now()
			commit(t, log, new(record.Encoder).Outcome(&outcome, topology.TopicsOf("", "customer").Outcomes))

			require.Len(t, pendingAtStart(t, log, cfg).Events, test.pending)
		})
	}
}

func TestAForgedCauseDoesNotStopARetry(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10"), "")
	deadLetterCommand(t, log, commands(t, log)[0], true)
	for _, at := range []event.Position{
		{Aggregate: "order", Partition: 77}, {Aggregate: "order", Offset: 1 << 62}, {Aggregate: "nothing"},
	} {
		forged := record.DeadLetter{
			Cause:      wire.Cause{Reactor: cfg.Name, Event: at, Failures: 1, Count: 1},
			CommandID:  "forged",
			Stream:     "eve",
			Unverified: true,
		}
		commit(t, log, forged.Record(topology.TopicsOf("", "customer").DeadLetters))
	}

	require.NoError(t, retryWith(t, cfg, cfg.React))
	require.Len(t, commands(t, log), 2)

	r, err := reactors.New(cfg)
	require.NoError(t, err)
	forged := slices.DeleteFunc(listJobs(t, r), func(job jobs.Job) bool { return !job.NeedsReview })
	for _, job := range forged {
		require.ErrorContains(t, change(t, r, jobs.Retry, job), "the log has no event at")
		require.NoError(t, change(t, r, jobs.Drop, job))
	}

	requireStates(t, r, jobs.Waiting, jobs.Dropped, jobs.Dropped, jobs.Dropped)
}

// addUnverified adds unverified dead letters that name the cause of the reactor's first command, one for each stream.
func addUnverified(t *testing.T, log *logtest.Log, streams ...event.StreamKey) {
	t.Helper()
	sent, _, err := record.ParseCommand(commands(t, log)[0], "customer", false, nil)
	require.NoError(t, err)
	for _, stream := range streams {
		letter := record.DeadLetter{
			Cause: sent.Cause, CommandID: sent.ID, Command: sent.Type, Stream: stream, Unverified: true,
		}
		commit(t, log, letter.Record(topology.TopicsOf("", "customer").DeadLetters))
	}
}

func TestAnUnverifiedCommandNeedsAReview(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10"), "")
	addUnverified(t, log, "ada")
	r, err := reactors.New(cfg)
	require.NoError(t, err)

	require.True(t, listJobs(t, r)[0].NeedsReview)

	changeStream(t, r, jobs.Retry, "ada")
	require.Len(t, commands(t, log), 2)
	require.Empty(t, listDeadLetters(t, r))
}

func TestAnUnverifiedCommandOfADroppedEventIsNotSent(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10"), "")
	addUnverified(t, log, "ada")
	writeRecord(t, log, cfg.Name+"-0", `{"format":1}`) // the drop of the command's event
	r, err := reactors.New(cfg)
	require.NoError(t, err)

	require.ErrorContains(t, change(t, r, jobs.Retry, listJobs(t, r)...), "has been dropped")
	require.NoError(t, r.ChangeJobs(t.Context(), jobs.Retry, listJobs(t, r)))
	require.Len(t, commands(t, log), 1)
}

func TestTheDropOfAForgedCommandLeavesTheRealOne(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10"), "")
	addUnverified(t, log, "ada")
	r, err := reactors.New(cfg)
	require.NoError(t, err)
	changeStream(t, r, jobs.Drop, "ada")

	deadLetterCommand(t, log, commands(t, log)[0], false)
	changeStream(t, r, jobs.Retry, "ada")

	require.Len(t, commands(t, log), 2)
}

func TestTheErrorOfARetryOfUnverifiedCommands(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10"), "")
	addUnverified(t, log, "a", "b")
	r, err := reactors.New(cfg)
	require.NoError(t, err)

	require.ErrorContains(t, change(t, r, jobs.Retry, listJobs(t, r)[0]), "may be unrelated")
}

func TestAPausedReactorSendsNoDeadLetteredCommand(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10"), "")
	sent, _, err := record.ParseCommand(commands(t, log)[0], "customer", false, nil)
	require.NoError(t, err)
	letter := record.DeadLetter{
		Cause: sent.Cause, CommandID: sent.ID, Command: sent.Type, Stream: "ada",
	}
	commit(t, log, letter.Record(topology.TopicsOf("", "customer").DeadLetters))

	errPaused := errors.New("paused")
	cfg.CheckPause = func(context.Context) error { return errPaused }
	r, err := reactors.New(cfg)
	require.NoError(t, err)

	require.ErrorContains(t, retryAll(t, r), "during a pause")
	require.ErrorIs(t, r.ChangeJobs(t.Context(), jobs.Retry, listJobs(t, r)), errPaused)
	require.Len(t, commands(t, log), 1)
}

func TestASeekDoesNotSendADeadCommand(t *testing.T) {
	t.Parallel()
	log, cfg := reactOnce(t, crediting("10", "20"), "")
	dead, _, err := record.ParseCommand(commands(t, log)[0], "customer", false, nil)
	require.NoError(t, err)
	letter := record.DeadLetter{Cause: dead.Cause, CommandID: dead.ID, Command: dead.Type, Stream: "ada"}
	commit(t, log, letter.Record(topology.TopicsOf("", "customer").DeadLetters))

	r, err := reactors.New(cfg)
	require.NoError(t, err)
	_, err = r.Seek(t.Context(), seek.Request{To: seek.Target{Name: seek.Start}, Execute: true})
	require.NoError(t, err)

	start(t, cfg)
	poll.Until(t, "the other command is sent again", func() bool { return len(commands(t, log)) > 2 })
	require.Equal(t, 1, countByID(commands(t, log))[dead.ID])
}
