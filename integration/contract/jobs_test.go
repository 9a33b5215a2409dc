//go:build integration || full

package contract_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// withoutDeadJobs contains the consumers whose functions cannot cause a dead job.
var withoutDeadJobs = withoutFunctions(exemptions{})

// scenario is a subtest that leaves no unfinished job, so that the next one can use the same system.
type scenario struct {
	name string
	run  func(*testing.T, *system)
}

func runScenarios(t *testing.T, scenarios []scenario) {
	s := newSystem(t)
	for _, next := range scenarios {
		if !t.Run(next.name, func(t *testing.T) { next.run(t, s) }) {
			return
		}
	}
}

func TestRepairsAreExact(t *testing.T) {
	runScenarios(t, []scenario{
		{"a repeated drop leaves the next job of the stream", testRepeatedDrop},
		{"a drop of a finished job leaves the next job of the stream", testLateDrop},
		{"a plan acts only on its jobs", testPlan},
		{"either a drop or a retry wins", testDropRacesRetry},
		{"a redo repeats the streams of a file once", testRedoFromFile},
	})
}

func TestOperatorsAreToldTheTruth(t *testing.T) {
	runScenarios(t, []scenario{
		{"each change has an author", testAuthors},
		{"a finished job has a time and a result", testFinishedJobs},
		{"a consumer is not paused while a call runs", testPauseDuringCall},
	})
}

// feedDead gives each consumer inputs that become dead jobs.
func (s *system) feedDead(inputs ...string) {
	for _, input := range inputs {
		s.functions.behave(input, deadLetter)
		s.feed(input)
	}
}

// feedOneDead is like feedDead, but waits for the job of each consumer.
func (s *system) feedOneDead(t *testing.T, input string) map[consumer]jobs.Job {
	dead := map[consumer]jobs.Job{}
	s.feedDead(input)
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) { dead[c] = s.awaitDeadJob(t, c) })
	return dead
}

// A booking is owed two refunds, and the first has been settled by hand.
func testRepeatedDrop(t *testing.T, s *system) {
	first := s.feedOneDead(t, "twice")
	s.feedDead("twice")
	s.awaitJobs(t, subscriber, jobs.Blocked, 1)
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) { s.mustDrop(t, first[c]) })
	recorded := s.actions(t)
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) {
		second := s.awaitDeadJob(t, c)
		require.NotEqual(t, first[c].ID, second.ID)

		repeated := s.drop(t, first[c])
		assert.Equal(t, 1, repeated.Code)
		assert.Contains(t, repeated.Stdout+repeated.Stderr, "it has been dropped")
		assert.Equal(t, 1, s.run(t, "jobs", "retry", string(first[c].ID)).Code)
		assert.Equal(t, second.Ref, s.awaitDeadJob(t, c).Ref)
		assert.Equal(t, first[c].ID, s.awaitJobs(t, c, jobs.Dropped, 1)[0].ID)
	})

	assert.Equal(t, recorded, s.actions(t), "a request that changes nothing must not be recorded")
	s.finishDeadJobs(t, "twice", 1)
}

// finishDeadJobs lets the dead jobs of a stream succeed, and expects a total number of effects from each consumer.
func (s *system) finishDeadJobs(t *testing.T, stream string, effects int) {
	s.functions.behave(stream, succeed)
	s.retryDeadLetters(t)
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) {
		s.awaitIdle(t, c)
		s.awaitEffects(t, c, stream, effects)
	})
}

// The first refund succeeds while an operator prepares its drop.
func testLateDrop(t *testing.T, s *system) {
	first := s.feedOneDead(t, "late")
	s.functions.behave("late", succeed)
	s.retryDeadLetters(t)
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) { s.awaitIdle(t, c) })

	s.feedDead("late")
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) {
		s.awaitDeadJob(t, c)
		late := s.drop(t, first[c])
		assert.Equal(t, 1, late.Code)
		assert.Contains(t, late.Stdout+late.Stderr, "it is done")
	})

	s.finishDeadJobs(t, "late", 2)
}

func testPlan(t *testing.T, s *system) {
	s.feedOneDead(t, "planned")
	plan := s.jobs().Plan(t, "drop", "--error", "the input is wrong")

	s.feedDead("unplanned")
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) { s.awaitJobs(t, c, jobs.Dead, 2) })
	s.must(t, plan.Confirmation...)
	assert.Equal(t, 1, s.run(t, plan.Confirmation...).Code, "the repetition skips all jobs")

	s.functions.behave("planned", succeed)
	s.functions.behave("unplanned", succeed)
	s.retryDeadLetters(t)
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) {
		s.awaitEffects(t, c, "unplanned", 1)
		s.awaitIdle(t, c)
		s.requireNoEffect(t, c, "planned")
	})
}

func testDropRacesRetry(t *testing.T, s *system) {
	inputs := numberedInputs(6)
	s.feedDead(inputs...)
	dead := map[consumer][]jobs.Job{}
	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) { dead[c] = s.awaitJobs(t, c, jobs.Dead, len(inputs)) })
	for _, input := range inputs {
		s.functions.behave(input, succeed)
	}

	forEach(t, withoutDeadJobs, func(t *testing.T, c consumer) {
		effects := map[string]int{}
		for i, job := range dead[c] { // The jobs are listed in the order of the inputs.
			retry, drop := s.race(t, job)
			require.Equal(t, 1, retry.Applied+drop.Applied, "retry: %+v; drop: %+v", retry, drop)
			effects[inputs[i]] = retry.Applied

			loser, winner := drop, "`jobs retry` by retry-team"
			if drop.Applied == 1 {
				loser, winner = retry, "`jobs drop` by drop-team"
			}

			require.Len(t, loser.Skipped, 1)
			assert.Contains(t, loser.Skipped[0].Reason, winner)
		}

		s.awaitIdle(t, c)
		for input, want := range effects {
			s.awaitEffects(t, c, input, want)
		}
	})
}

// race requests the retry and the drop of a job at the same time.
func (s *system) race(t *testing.T, job jobs.Job) (retry, drop jobs.ChangeResult) {
	body, err := json.Marshal(jobs.ChangeRequest{Jobs: []jobs.Ref{job.Ref}, Reason: "an incident"})
	require.NoError(t, err)

	var operators errgroup.Group
	for verb, result := range map[string]*jobs.ChangeResult{"retry": &retry, "drop": &drop} {
		operators.Go(func() error {
			author := jobs.AuthorHeader + ": " + verb + "-team"
			resp, err := harness.Request(t.Context(), http.MethodPost, s.API+"/v1/pipeline/jobs/"+verb, string(body),
				author)
			if err != nil {
				return err
			}
			if resp.Status != http.StatusOK {
				return fmt.Errorf("%s: %s", verb, resp)
			}

			return json.Unmarshal(resp.Body, result)
		})
	}

	require.NoError(t, operators.Wait())
	return retry, drop
}

func testRedoFromFile(t *testing.T, s *system) {
	for _, input := range []string{"listed-1", "unlisted", "listed-2"} {
		s.feed(input)
	}

	file := harness.File(t, "booking/listed-1\nbooking/listed-2\n")
	for _, c := range []consumer{subscriber, retrying, reactor} {
		s.awaitEffects(t, c, "listed-2", 1)
		s.awaitIdle(t, c)
		plan := s.jobs().Plan(t, "redo", c.name, "--streams-file", file)
		s.must(t, plan.Confirmation...)
		s.awaitHandled(t, c, "listed-2", 2)
		s.awaitIdle(t, c)

		assert.Equal(t, 1, s.run(t, plan.Confirmation...).Code, "the repetition skips all events")
		s.awaitIdle(t, c)
		for input, times := range map[string]int{"listed-1": 2, "unlisted": 1, "listed-2": 2} {
			s.awaitHandled(t, c, input, times)
			s.awaitEffects(t, c, input, 1)
		}
	}
}

// actions returns the recorded operations, latest first.
func (s *system) actions(t *testing.T) []jobs.Action {
	resp := s.Do(t, http.MethodGet, "/v1/pipeline/operations", "")
	require.Equal(t, http.StatusOK, resp.Status, resp.String())

	var page jobs.ActionPage
	resp.Decode(t, &page)
	return page.Items
}

func testAuthors(t *testing.T, s *system) {
	s.feed("done")
	s.awaitDone(t, "done")
	dead := s.feedOneDead(t, "bad")
	s.functions.behave("bad", succeed)
	dropped := string(dead[subscriber].ID)
	assert.NotZero(t, s.run(t, "jobs", "drop", dropped).Code, "a drop needs a reason")

	unnamed := s.Do(t, http.MethodPost, "/v1/pipeline/"+subscriber.name+"/pause", "", jobs.AuthorHeader+": ")
	assert.Equal(t, http.StatusBadRequest, unnamed.Status)
	assert.Contains(t, string(unnamed.Body), jobs.AuthorHeader)

	for _, change := range [][]string{
		{"jobs", "drop", dropped, "--reason", harness.DropReason},
		{"jobs", "retry", string(dead[reactor].ID)},
		s.jobs().Plan(t, "redo", retrying.name, "--stream", "booking/done").Confirmation,
		{"consumer", "pause", outbound.name},
		{"consumer", "seek", outbound.name, "--to", "start", "--yes"},
		{"consumer", "resume", outbound.name},
		{"projection", "rebuild", list.name},
	} {
		s.requireAuthor(t, change)
	}

	assert.Regexp(t, `night-shift \(claimed\).*`+harness.DropReason, s.must(t, "operations", "--consumer", subscriber.name))
	assert.Regexp(t, `(?s)night-shift \(claimed\).*`+harness.DropReason, s.must(t, "jobs", "show", dropped))
	s.retryDeadLetters(t)
	forEach(t, nil, func(t *testing.T, c consumer) { s.awaitIdle(t, c) })
}

func testFinishedJobs(t *testing.T, s *system) {
	began := time.Now().Truncate(time.Second)
	dead := s.feedOneDead(t, "paid")
	list := []string{"jobs", "finished", "--stream", "booking/paid", "--consumer", subscriber.name}
	assert.Regexp(t, `(?s)no finished jobs.*A missing row proves nothing`, s.must(t, list...))

	s.finishDeadJobs(t, "paid", 1)
	id := string(dead[subscriber].ID)
	assert.Regexp(t, id+` +succeeded +booking/paid +\S+ +2 +.*the input is wrong`, s.must(t, list...))
	assert.Regexp(t, `(?s)state +finished.*succeeded after 2 attempts; last error`, s.must(t, "jobs", "show", id))

	var page jobs.FinishedPage
	printed := s.must(t, "jobs", "finished", "--json", "--stream", "booking/paid")
	require.NoError(t, json.Unmarshal([]byte(printed), &page))
	require.Len(t, page.Items, 2, "only the two subscribers record their jobs")
	assert.WithinRange(t, page.Items[0].Time, began, time.Now())

	assert.Contains(t, s.run(t, "jobs", "finished", "--consumer", reactor.name).Stderr, "only subscribers record")
	assert.Contains(t, s.run(t, "jobs", "finished", "--consumer", "misspelled").Stderr, "there is no consumer")
}

// requireAuthor requires that a subcommand is refused without an author, and is recorded with one.
func (s *system) requireAuthor(t *testing.T, args []string) {
	before := s.actions(t)
	refused := harness.RunProgram(t, s.executable, append(s.settings(), "CQRSFLOW_BY="), "", args...)
	require.NotZero(t, refused.Code, args)
	require.Contains(t, refused.Stderr, "--by", args)
	require.Equal(t, before, s.actions(t), args)

	began := time.Now().Truncate(time.Second)
	s.must(t, append(args, "--by", "night-shift")...)
	after := s.actions(t)
	require.Len(t, after, len(before)+1, args)
	assert.EqualValues(t, args[0]+" "+args[1], after[0].Verb)
	assert.Equal(t, "night-shift", after[0].Author.Claimed, args)
	assert.WithinRange(t, after[0].Time, began, time.Now(), args)
}

// The calls ignore their contexts, and outlast their timeouts. The other kinds of consumers discard the result of such
// a call, and do not wait for it.
func testPauseDuringCall(t *testing.T, s *system) {
	const callDuration = 7 * time.Second
	for _, c := range []consumer{projection, reactor, outbound, inbound} {
		s.functions.behave(c.name, succeed)
	}

	s.functions.behave("slow", hang)
	s.feed("slow")
	pauses := map[consumer]*harness.Process{}
	for _, c := range []consumer{subscriber, retrying} {
		s.awaitCalls(t, c, "slow", 1)
		pauses[c] = harness.StartProgram(t, s.executable, "pause", s.settings(), "consumer", "pause", c.name)
		s.awaitStatus(t, c.name, "it is pausing", func(got status) bool { return got.State == "pausing" })
	}

	ticks := time.Tick(250 * time.Millisecond)
	for began := time.Now(); time.Since(began) < callDuration; <-ticks {
		for c, pause := range pauses {
			got, err := s.readStatus(c.name)
			require.NoError(t, err)
			require.Equal(t, "pausing", got.State, c.name)
			require.True(t, pause.Running(), "`consumer pause %s` has ended", c.name)
		}
	}

	refused := s.drop(t, s.awaitJobs(t, retrying, jobs.Waiting, 1)[0])
	assert.Equal(t, 1, refused.Code, "the job of a running call cannot be dropped")

	s.functions.behave("slow", succeed)
	for c, pause := range pauses {
		require.Zero(t, pause.Exit(t))
		assert.Contains(t, pause.Stdout.String(), "paused")
		s.requireCalls(t, c, "slow", 1)
		s.must(t, "consumer", "resume", c.name)
	}

	for c := range pauses {
		s.awaitEffects(t, c, "slow", 1)
	}
}
