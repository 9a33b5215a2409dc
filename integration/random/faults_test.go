//go:build integration || full

package random_test

import (
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// kill kills a process, and sometimes also deletes its local stores.
func (r *run) kill(s step) { r.killProcess(r.processes[s.process], s) }

func (r *run) killProcess(p *process, s step) {
	p.stop(syscall.SIGKILL)
	defer p.resume()
	if s.choice%3 == 0 {
		r.must(os.RemoveAll(p.dataDir))
	}

	r.pause(s.lasts)
}

// freeze lets a process continue with the requests and the transactions that it had begun.
func (r *run) freeze(s step) {
	frozen := r.processes[s.process].running()
	if frozen == nil {
		return
	}

	// Another step may kill the process at any time.
	_ = frozen.Freeze()
	r.pause(s.lasts)
	_ = frozen.Thaw()
}

func (r *run) cutKafka(s step) { r.cutOff(s, func(p *process) *link { return p.kafka.link }) }

func (r *run) cutPostgres(s step) { r.cutOff(s, func(p *process) *link { return p.postgres }) }

// cutOff drops the packets between a server and one process, or sometimes both processes.
func (r *run) cutOff(s step, linkOf func(*process) *link) {
	links := []*link{linkOf(r.processes[s.process])}
	if s.choice%4 == 0 {
		links = append(links, linkOf(r.processes[(s.process+1)%processCount]))
	}

	defer cut(links...)()
	r.pause(s.lasts)
}

// failBroker kills, freezes or restarts one of three brokers, under load.
func (r *run) failBroker(s step) {
	if r.cluster == nil {
		r.must(errors.New("the embedded broker cannot fail; run this plan in containers"))
		return
	}

	// A restore could not create its topics, and a second fault would leave too few replicas.
	r.operating.Lock()
	defer r.operating.Unlock()
	defer r.startLoad(s)()

	fault := faults.BrokerFaults[s.choice%len(faults.BrokerFaults)]
	victim := s.account % len(r.brokers)
	r.logf("the broker %d is %s", victim+1, fault.Name)
	_, err := fault.Apply(r.t.Context(), r.cluster, victim, func() { r.pause(s.lasts) })
	r.must(err)
}

// failOver replaces the database by a standby that lacks the duration of the step.
func (r *run) failOver(s step) {
	r.replacing.Lock()
	defer r.replacing.Unlock()
	r.must(r.database.copyToStandby(r.ctx))
	r.pause(s.lasts)

	defer r.noteReplacement()()
	r.logf("the standby takes over")
	r.must(r.database.replaceWithStandby(r.ctx))
}

func (r *run) loseDatabase(s step) {
	r.replacing.Lock()
	defer r.replacing.Unlock()
	defer r.noteReplacement()()
	r.journal.record(func(f *facts) { f.databaseLost = true })
	r.must(r.database.replaceWithEmpty(r.ctx))
	r.watchFirstFill(s)
}

// noteReplacement records that the database is being replaced, until done is called. It needs r.replacing.
func (r *run) noteReplacement() (done func()) {
	r.journal.record(func(f *facts) { f.replacements = append(f.replacements, period{from: time.Now()}) })
	return func() {
		r.journal.record(func(f *facts) { f.replacements[len(f.replacements)-1].to = time.Now() })
	}
}

func (r *run) wrongClock(s step) {
	offsets := []string{"1h", "-1h", "30s", "-30s"}
	r.keepFile(r.processes[s.process].clockFile, offsets[s.choice%len(offsets)], s.lasts)
}

// defect makes the credits of an account fail, so that consumers get dead letters.
func (r *run) defect(s step) {
	r.keepFile(bank.DefectFile(r.defectsDir, s.tenantName(), s.accountName(0)), "", s.lasts)
}

// failEndpoint makes the calls of an account to other systems fail or hang.
func (r *run) failEndpoint(s step) {
	kinds := []string{"fail", bank.Hang}
	r.keepFile(bank.EndpointFile(r.defectsDir, s.tenantName(), s.accountName(0)), kinds[s.choice%len(kinds)], s.lasts)
}

// keepFile lets a file exist for a duration.
func (r *run) keepFile(path, content string, d time.Duration) {
	r.must(os.WriteFile(path, []byte(content), 0o600))
	r.pause(d)
	r.must(os.RemoveAll(path))
}
