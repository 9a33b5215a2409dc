//go:build integration || full

package random_test

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// action is a kind of step.
type action struct {
	name    string
	perform func(*run, step)
	// weight is the frequency of the action, relative to the others in its list.
	weight int
	// longest is the upper limit of step.lasts.
	longest time.Duration
}

// traffic is what callers, other teams and attackers do.
var traffic = []action{
	{name: "order", perform: (*run).order, weight: 4},
	{name: "transfer", perform: (*run).transfer, weight: 4},
	{name: "erase", perform: (*run).erase, weight: 4},
	{name: "deposit", perform: (*run).deposit, weight: 3},
	{name: "card", perform: (*run).useCard, weight: 3},
	{name: "reward", perform: (*run).reward, weight: 2},
	{name: "relink", perform: (*run).relink, weight: 2},
	{name: "forge", perform: (*run).forge, weight: 2},
	{name: "bill", perform: (*run).bill, weight: 1},
	{name: "withdraw", perform: (*run).withdraw, weight: 1},
	{name: "spy", perform: (*run).spy, weight: 1},
}

// operations are what an operator does to a running system.
var operations = []action{
	{name: "backup", perform: (*run).backUp, weight: 1},
	{name: "restore", perform: (*run).restore, weight: 4, longest: 5 * time.Second},
	{name: "rebuild", perform: (*run).rebuild, weight: 2},
	{name: "pause", perform: (*run).pauseConsumer, weight: 3, longest: 10 * time.Second},
	{name: "seek", perform: (*run).seek, weight: 6, longest: 3 * time.Second},
	{name: "retry", perform: (*run).retryJobs, weight: 1, longest: 10 * time.Second},
	{name: "drop", perform: (*run).dropJobs, weight: 2, longest: 10 * time.Second},
	{name: "settle", perform: (*run).settleRejections, weight: 3, longest: 5 * time.Second},
}

// interruptions end or delay the work of a process, or undo what it has stored. Work can then be done twice.
var interruptions = []action{
	{name: "update", perform: (*run).update, weight: 3, longest: 10 * time.Second},
	rollbacks,
	{name: "rotate-key", perform: (*run).rotateKey, weight: 1},
	{name: "kill", perform: (*run).kill, weight: 2, longest: 10 * time.Second},
	{name: "freeze", perform: (*run).freeze, weight: 2, longest: 15 * time.Second},
	{name: "kill-in-commit", perform: (*run).killInCommit, weight: 3, longest: 5 * time.Second},
	{name: "freeze-in-commit", perform: (*run).freezeInCommit, weight: 4, longest: 5 * time.Second},
	{name: "kill-in-handover", perform: (*run).killInHandover, weight: 2, longest: 5 * time.Second},
	{name: "freeze-in-handover", perform: (*run).freezeInHandover, weight: 2, longest: 5 * time.Second},
	{name: "cut-kafka", perform: (*run).cutKafka, weight: 2, longest: 25 * time.Second},
	{name: "cut-postgres", perform: (*run).cutPostgres, weight: 2, longest: 25 * time.Second},
	{name: "failover", perform: (*run).failOver, weight: 3, longest: 15 * time.Second},
	{name: "lose-database", perform: (*run).loseDatabase, weight: 2},
	{name: "wrong-clock", perform: (*run).wrongClock, weight: 2, longest: 15 * time.Second},
	{name: "broker", perform: (*run).failBroker, weight: 4, longest: 10 * time.Second},
}

// defects make the program's own code fail.
var defects = []action{
	{name: "defect", perform: (*run).defect, weight: 4, longest: 10 * time.Second},
	{name: "endpoint", perform: (*run).failEndpoint, weight: 4, longest: 10 * time.Second},
}

// rollbacks is also added early in a third of the plans, so that deployments meet the faults of each focus.
var rollbacks = action{name: "rollback", perform: (*run).rollBack, weight: 1, longest: 5 * time.Second}

// tears is added to the plans after their scenes, so that it can coincide with any other step.
var tears = action{name: "tear", perform: (*run).tearTransactions, weight: 1, longest: 3 * time.Second}

// disputes is added early in every plan, so that the later steps meet dropped jobs.
var disputes = action{name: "dispute", perform: (*run).dispute, weight: 1, longest: 10 * time.Second}

// bulks is added to every plan a few times.
var bulks = action{name: "bulk", perform: (*run).sendBulk, weight: 1}

// shortWindowAction marks a plan that runs with a short deduplication window, from its beginning to its end.
const shortWindowAction = "short-window"

// followersAction marks a plan in which each process follows the partitions of the other one.
const followersAction = "followers"

// restAction ends a round. The plan's time stands still until all laws hold, and the processes are then measured.
const restAction = "rest"

// allActions returns the actions that a plan can have.
func allActions() []action {
	nothing := func(*run, step) {}
	markers := []action{
		{name: shortWindowAction, perform: nothing},
		{name: keyedAction, perform: nothing},
		{name: followersAction, perform: nothing},
		{name: restAction, perform: nothing},
	}
	return slices.Concat(traffic, operations, interruptions, defects, markers, []action{tears, disputes, bulks})
}

func (a action) disturbs() bool { return !slices.Contains(namesOf(traffic), a.name) }

func findAction(name string) (action, bool) {
	for _, a := range allActions() {
		if a.name == name {
			return a, true
		}
	}

	return action{}, false
}

func namesOf(actions []action) (names []string) {
	for _, a := range actions {
		names = append(names, a.name)
	}

	return names
}

// focus limits the disturbances of a plan. If all plans drew from all actions, hardly any would have the three or four
// related steps that a fault needs (Groce et al., "Swarm Testing", ISSTA 2012).
type focus struct {
	disturbances []string
	shortWindow  bool
}

func focuses() []focus {
	everything := focus{disturbances: namesOf(slices.Concat(operations, interruptions, defects))}
	takeovers := focus{disturbances: []string{
		"kill", "kill-in-commit", "freeze-in-commit", "kill-in-handover", "freeze-in-handover", "broker",
	}}
	repairs := focus{disturbances: append(namesOf(operations), "endpoint")}
	lateRepairs := focus{shortWindow: true, disturbances: []string{
		"seek", "restore", "settle", "drop", "retry", "defect", "kill", "failover", "lose-database", "update",
	}}
	return []focus{everything, everything, takeovers, repairs, lateRepairs}
}

// plans generates the plans of a platform. A plan consists of scenes, and a scene is one disturbance and about two
// seconds of traffic. Most disturbances last longer than their scene.
//
// Draw new kinds of steps last, so that the seeds of .ci/run keep the steps for which they were chosen.
func plans(on platform) *rapid.Generator[plan] {
	if on.rounds > 0 {
		return soaks(on)
	}

	return rapid.Custom(func(t *rapid.T) (p plan) {
		all := focuses()
		chosen := all[uniform(len(all)).Draw(t, "focus")]
		if chosen.shortWindow {
			p = plan{{action: shortWindowAction}}
		}

		p = append(p, drawScenes(t, on, chosen.disturbances)...)
		if rapid.Bool().Draw(t, "keyed") {
			p = slices.Insert(p, 0, step{action: keyedAction})
		}

		if uniform(4).Draw(t, "followers") > 0 {
			p = slices.Insert(p, 0, step{action: followersAction})
		}

		if uniform(4).Draw(t, "tears") > 0 {
			i := uniform(len(p)).Draw(t, "place of the tears")
			torn := steps([]action{tears}).Draw(t, "step with tears")
			torn.at = p[i].at
			p = slices.Insert(p, i+1, torn)
		}

		i := uniform(1+len(p)/4).Draw(t, "place of the dispute")
		dispute := steps([]action{disputes}).Draw(t, "step with a dispute")
		dispute.at = p[i].at
		dispute.lasts = disputes.longest
		p = slices.Insert(p.withLongerTraffic(), i+1, dispute)

		if uniform(3).Draw(t, "rollback") == 0 {
			i := uniform(1+len(p)/4).Draw(t, "place of the rollback")
			rollback := steps([]action{rollbacks}).Draw(t, "step with a rollback")
			rollback.at = p[i].at
			p = slices.Insert(p, i+1, rollback)
		}

		return p.withBulks(t, on.scenes)
	})
}

// soakDisturbances restart no process, so that a leak accumulates.
var soakDisturbances = []string{
	"freeze", "cut-kafka", "cut-postgres", "failover", "broker",
	"backup", "rebuild", "pause", "retry", "settle", "defect", "endpoint",
}

// soaks generates long plans, which consist of rounds. A round has a few scenes, and follows a rest.
func soaks(on platform) *rapid.Generator[plan] {
	return rapid.Custom(func(t *rapid.T) plan {
		p := plan{{action: keyedAction}, {action: followersAction}}
		for range on.rounds {
			began := p.end()
			p = append(p, step{at: began, action: restAction})
			for _, s := range drawScenes(t, on, soakDisturbances).withLongerTraffic() {
				s.at += began
				p = append(p, s)
			}
		}

		return p
	})
}

// drawScenes returns consecutive scenes with the named disturbances.
func drawScenes(t *rapid.T, on platform, names []string) (p plan) {
	disturbances := slices.DeleteFunc(allActions(), func(a action) bool {
		lacksBrokers := a.name == "broker" && on.brokers == 1
		return lacksBrokers || !slices.Contains(names, a.name)
	})
	for _, scene := range rapid.SliceOfN(scenes(disturbances), on.scenes, 2*on.scenes).Draw(t, "scenes") {
		p = append(p, scene...)
	}

	for i := 1; i < len(p); i++ {
		p[i].at += p[i-1].at
	}

	return p
}

// withBulks divides the time of a plan into equal parts, and adds a bulk to each.
func (p plan) withBulks(t *rapid.T, count int) plan {
	part := int(p.end().Milliseconds())/count + 1
	for n := range count {
		added := steps([]action{bulks}).Draw(t, "step with a bulk")
		added.at = time.Duration(n*part+uniform(part).Draw(t, "time of the bulk")) * time.Millisecond
		i, _ := slices.BinarySearchFunc(p, added, func(a, b step) int { return cmp.Compare(a.at, b.at) })
		p = slices.Insert(p, i, added)
	}

	return p
}

func scenes(disturbances []action) *rapid.Generator[[]step] {
	burst := rapid.SliceOf(steps(traffic))
	return rapid.Custom(func(t *rapid.T) []step {
		before := burst.Draw(t, "traffic before")
		disturbance := steps(disturbances).Draw(t, "disturbance")
		return slices.Concat(before, []step{disturbance}, burst.Draw(t, "traffic"), burst.Draw(t, "more traffic"))
	})
}

// withLongerTraffic repeats the traffic of a plan at half its rate, until the last disturbance has probably ended.
// Otherwise, the later phases of long faults and of deployments would have no traffic.
func (p plan) withLongerTraffic() plan {
	const restartTime = 5 * time.Second
	var end time.Duration
	for _, s := range p {
		end = max(end, s.at+s.lasts+restartTime)
	}

	longer := slices.Clone(p)
	for _, s := range p {
		a, _ := findAction(s.action)
		s.at = p.end() + 2*s.at
		if !a.disturbs() && s.at < end {
			longer = append(longer, s)
		}
	}

	return longer
}

// steps generates steps whose field at is the pause after the previous step.
func steps(actions []action) *rapid.Generator[step] {
	var weighted []action
	for _, a := range actions {
		weighted = append(weighted, slices.Repeat([]action{a}, a.weight)...)
	}

	return rapid.Custom(func(t *rapid.T) step {
		a := weighted[uniform(len(weighted)).Draw(t, "action")]
		return step{
			at:      time.Duration(1+uniform(250).Draw(t, "pause")) * time.Millisecond,
			action:  a.name,
			lasts:   a.longest * time.Duration(1+uniform(10).Draw(t, "tenths")) / 10,
			tenant:  uniform(len(bank.Tenants)).Draw(t, "tenant"),
			account: uniform(len(accounts)).Draw(t, "account"),
			process: uniform(processCount).Draw(t, "process"),
			choice:  uniform(60).Draw(t, "choice"),
		}
	})
}

// uniform generates the numbers below n with about equal frequencies. rapid's own integers prefer small values.
func uniform(n int) *rapid.Generator[int] {
	const bits = 12
	return rapid.Custom(func(t *rapid.T) (value int) {
		for range bits {
			value *= 2
			if rapid.Bool().Draw(t, "bit") {
				value++
			}
		}

		return value * n >> bits
	})
}

func TestASeedDeterminesItsPlan(t *testing.T) {
	first := plans(embedded).Example(1)
	assert.Equal(t, first, plans(embedded).Example(1))
	assert.NotEqual(t, first, plans(embedded).Example(2))
}

func TestASoakHasEnoughRoundsToFindLeaks(t *testing.T) {
	p := plans(soak).Example(1)
	rounds := p.rounds()
	assert.GreaterOrEqual(t, len(rounds), minSamples)
	assert.Equal(t, p, slices.Concat(rounds...))
}
