package engine

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
)

// activity is a part of the engine that can have a problem.
type activity int

const (
	leasing activity = iota
	reading
	attempting
	committing
	retrying
	publishing
	activities
)

// problems contains the current error of each activity. It is safe for concurrent use.
type problems struct {
	log *slog.Logger

	mu       sync.Mutex
	messages [activities]string
}

// report records the result of an activity's latest step. It logs only the beginning and the end of a problem.
func (p *problems) report(a activity, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	hadProblem := p.messages[a] != ""
	switch {
	case err != nil && !hadProblem:
		p.log.Warn("an inbound topic is stalled; trying again", "error", err)
	case err == nil && hadProblem:
		p.log.Info("a problem of an inbound topic has ended", "error", p.messages[a])
	}

	p.messages[a] = ""
	if err != nil {
		p.messages[a] = err.Error()
	}
}

// clear forgets all problems, at the end of a session.
func (p *problems) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.messages = [activities]string{}
}

// String returns the messages of all problems, or "".
func (p *problems) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	messages := slices.DeleteFunc(slices.Clone(p.messages[:]), func(message string) bool { return message == "" })
	return strings.Join(messages, "; ")
}
