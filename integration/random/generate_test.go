package random_test

import (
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

// traffic is what callers and other teams do.
var traffic = []action{
	{name: "order", perform: (*run).order, weight: 4},
	{name: "transfer", perform: (*run).transfer, weight: 4},
	{name: "erase", perform: (*run).erase, weight: 3},
	{name: "deposit", perform: (*run).deposit, weight: 3},
	{name: "reward", perform: (*run).reward, weight: 2},
	{name: "relink", perform: (*run).relink, weight: 2},
	{name: "spy", perform: (*run).spy, weight: 1},
}

// disturbances are the operations and the faults.
var disturbances = []action{
	{name: "defect", perform: (*run).defect, weight: 4, longest: 10 * time.Second},
	{name: "kill", perform: (*run).kill, weight: 2, longest: 10 * time.Second},
	{name: "update", perform: (*run).update, weight: 3, longest: 10 * time.Second},
	{name: "failover", perform: (*run).failOver, weight: 3, longest: 15 * time.Second},
	{name: "cut-postgres", perform: (*run).cutPostgres, weight: 2, longest: 25 * time.Second},
	{name: "cut-kafka", perform: (*run).cutKafka, weight: 2, longest: 25 * time.Second},
	{name: "freeze", perform: (*run).freeze, weight: 2, longest: 15 * time.Second},
	{name: "wrong-clock", perform: (*run).wrongClock, weight: 2, longest: 15 * time.Second},
	{name: "lose-database", perform: (*run).loseDatabase, weight: 2},
	{name: "restore", perform: (*run).restore, weight: 2, longest: 5 * time.Second},
	{name: "backup", perform: (*run).backUp, weight: 1},
	{name: "rollback", perform: (*run).rollBack, weight: 1, longest: 5 * time.Second},
	{name: "rebuild", perform: (*run).rebuild, weight: 2},
	{name: "rotate-key", perform: (*run).rotateKey, weight: 1},
	{name: "pause", perform: (*run).pauseConsumer, weight: 3, longest: 10 * time.Second},
	{name: "seek", perform: (*run).seekBack, weight: 4, longest: 3 * time.Second},
	{name: "endpoint", perform: (*run).failEndpoint, weight: 4, longest: 10 * time.Second},
	{name: "retry", perform: (*run).retryDeadLetters, weight: 1, longest: 10 * time.Second},
	{name: "drop", perform: (*run).dropDeadLetter, weight: 2, longest: 10 * time.Second},
}

func (a action) disturbs() bool {
	return slices.ContainsFunc(disturbances, func(other action) bool { return other.name == a.name })
}

func findAction(name string) (action, bool) {
	for _, a := range slices.Concat(traffic, disturbances) {
		if a.name == name {
			return a, true
		}
	}

	return action{}, false
}

// The smallest numbers of disturbances in a plan. A plan has up to twice as many.
const (
	shortPlan = 4
	longPlan  = 15
)

// plans generates plans that consist of scenes. A scene is one disturbance and about two seconds of traffic. Most
// disturbances last longer than their scene.
func plans(scenes int) *rapid.Generator[plan] {
	burst := rapid.SliceOf(steps(traffic))
	scene := rapid.Custom(func(t *rapid.T) []step {
		before := burst.Draw(t, "traffic before")
		disturbance := steps(disturbances).Draw(t, "disturbance")
		return slices.Concat(before, []step{disturbance}, burst.Draw(t, "traffic"), burst.Draw(t, "more traffic"))
	})

	return rapid.Custom(func(t *rapid.T) plan {
		p := plan(slices.Concat(rapid.SliceOfN(scene, scenes, 2*scenes).Draw(t, "scenes")...))
		for i := 1; i < len(p); i++ {
			p[i].at += p[i-1].at
		}

		return p.withLongerTraffic()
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
		s.at = p[len(p)-1].at + 2*s.at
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
	first := plans(shortPlan).Example(1)
	assert.Equal(t, first, plans(shortPlan).Example(1))
	assert.NotEqual(t, first, plans(shortPlan).Example(2))
}
