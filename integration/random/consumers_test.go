package random_test

import (
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// movable are the consumers that a seek can move.
var movable = []string{bank.Reactor, bank.Subscriber, bank.Webhooks, bank.Inbound, bank.Outbound}

// pauseConsumer pauses a consumer of any kind. If a fault prevents the end of the pause, the operator ends it later.
func (r *run) pauseConsumer(s step) {
	names := slices.Concat(movable, []string{"statements", "payouts", "personal_data", "payout.closesAt", "interest"})
	request := harness.Object{"consumer": names[s.choice%len(names)]}
	r.post(r.processes[s.process].ops+"/consumers/pause", request)
	r.pause(s.lasts)
	r.post(r.processes[(s.process+1)%processCount].ops+"/consumers/resume", request)
}

// seekBack makes a consumer handle everything since the beginning of the plan again. That must repeat no command.
func (r *run) seekBack(s step) {
	// All consumers were idle at that time, so the seek skips nothing.
	r.move(r.processes[s.process], movable[s.choice%len(movable)], r.began.UTC().Format(time.RFC3339Nano), s.lasts)
}

// move pauses a consumer, moves it, and resumes it after the duration.
func (r *run) move(p *process, consumer, to string, remainsPaused time.Duration) {
	named := harness.Object{"consumer": consumer}
	r.post(p.ops+"/consumers/pause", named)
	defer r.post(p.ops+"/consumers/resume", named)

	// The seek fails until all processes have stopped the consumer.
	const attempts = 15
	for range attempts {
		if !r.pause(time.Second) {
			return
		}

		request := harness.Object{"consumer": consumer, "to": to, "yes": true, "acceptLostCorrections": true}
		if r.post(p.ops+"/consumers/seek", request) {
			break
		}
	}

	r.pause(remainsPaused)
}
