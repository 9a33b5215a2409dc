package jobs

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Ledger decides which of the recorded verbs apply. It needs about 150 bytes for each job that a verb has named. It is
// safe for concurrent use.
type Ledger struct {
	mu      sync.RWMutex
	actions []*Action
	// indexes contains the index of each action, by its ID.
	indexes         map[string]int
	winners         map[Ref]*Action
	resumes         map[pause]*Action
	drops           map[ID]*Action
	droppedCommands map[command]*Action
	lastQueued      string
	// streams contains the first streams to which each action has applied, by its ID. It has one more than are listed.
	streams map[string][]string
}

// maxListedStreams limits Action.Streams.
const maxListedStreams = 5

type pause struct {
	consumer string
	since    int64
}

func pauseOf(op Operation) pause {
	return pause{consumer: op.Consumer, since: op.PausedSince.UnixMicro()}
}

// command identifies a command. Its ID is unique only within its stream.
type command struct {
	log, id string
	stream  event.StreamKey
}

func commandOf(s Subject) command { return command{log: s.Log, id: s.CommandID, stream: s.Stream} }

// NewLedger returns a Ledger without operations.
func NewLedger() *Ledger {
	return &Ledger{
		indexes:         map[string]int{},
		winners:         map[Ref]*Action{},
		resumes:         map[pause]*Action{},
		drops:           map[ID]*Action{},
		droppedCommands: map[command]*Action{},
		streams:         map[string][]string{},
	}
}

// Add adds the next operation. It ignores a repetition, which a mirror can write.
func (l *Ledger) Add(op Operation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, isRepetition := l.indexes[op.ID]; isRepetition {
		return
	}

	action := new(op.Action)
	l.indexes[op.ID] = len(l.actions)
	l.actions = append(l.actions, action)
	if op.Queued {
		l.lastQueued = op.ID
	}
	if op.Verb == Resume {
		l.resumes[pauseOf(op)] = action
	}

	for _, target := range op.Targets {
		if l.winner(op, target) != nil {
			action.Lost++
			continue
		}

		action.Applied++
		l.addStream(op.ID, target.Subject)
		l.winners[target.Ref] = action
		if op.Verb == Drop {
			l.drops[target.ID] = action
		}
		if op.Verb == Drop && target.Source == SourceRecords && target.CommandID != "" {
			l.droppedCommands[commandOf(target.Subject)] = action
		}
	}
}

func (l *Ledger) addStream(actionID string, subject Subject) {
	known := l.streams[actionID]
	if len(known) > maxListedStreams {
		return
	}

	if name := subject.StreamName(); name != "" && !slices.Contains(known, name) {
		l.streams[actionID] = append(known, name)
	}
}

// winner lets a resume win against the drop of a waiting job, because a call for that job may have begun since.
func (l *Ledger) winner(op Operation, target Target) *Action {
	if first := l.winners[target.Ref]; first != nil || !target.NeedsPause {
		return first
	}

	return l.resumes[pauseOf(op)]
}

// Winner returns the action that has decided about a target of an operation: the operation itself, or one that came
// first. It returns nil if there is none yet.
func (l *Ledger) Winner(op Operation, target Target) *Action {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return copyOf(l.winner(op, target))
}

// IsResumed reports whether a resume has been recorded for the pause of a consumer that began at a time.
func (l *Ledger) IsResumed(consumer string, since time.Time) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.resumes[pause{consumer: consumer, since: since.UnixMicro()}] != nil
}

// Won returns the targets to which an added operation applies.
func (l *Ledger) Won(op Operation) []Target {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.DeleteFunc(slices.Clone(op.Targets), func(target Target) bool {
		first := l.winners[target.Ref]
		return first == nil || first.ID != op.ID
	})
}

// DropOf returns the action that has dropped a job, or nil.
func (l *Ledger) DropOf(id ID) *Action {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return copyOf(l.drops[id])
}

// DropOfCommand returns the action that has dropped a record with the same command as a subject, or nil.
func (l *Ledger) DropOfCommand(s Subject) *Action {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return copyOf(l.droppedCommands[commandOf(s)])
}

// HasDrops reports whether any job has been dropped.
func (l *Ledger) HasDrops() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return len(l.drops) > 0
}

// LastQueued returns the ID of the last operation with Operation.Queued, or "".
func (l *Ledger) LastQueued() string {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.lastQueued
}

// Action returns the action with an ID, or nil.
func (l *Ledger) Action(id string) *Action {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if index, exists := l.indexes[id]; exists {
		return copyOf(l.actions[index])
	}

	return nil
}

// History returns the actions that have applied to a job, oldest first. The result is never nil.
func (l *Ledger) History(id ID) []Action {
	l.mu.RLock()
	defer l.mu.RUnlock()

	history := []Action{}
	for ref, action := range l.winners {
		if ref.ID == id {
			history = append(history, *action)
		}
	}

	slices.SortFunc(history, func(a, b Action) int { return l.indexes[a.ID] - l.indexes[b.ID] })
	return history
}

// Actions returns a page of actions. If the request has a stream, ofStream contains the IDs of its actions, because the
// ledger keeps no streams. Errors wrap event.ErrInvalid.
func (l *Ledger) Actions(request ActionsRequest, ofStream map[string]bool) (ActionPage, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()

	end, isKnown := l.indexes[request.Cursor]
	switch {
	case request.Limit < 0 || request.Limit > MaxLimit:
		return ActionPage{}, fmt.Errorf("%w: the limit must be from 1 to %d", event.ErrInvalid, MaxLimit)
	case request.Cursor == "":
		end = len(l.actions)
	case !isKnown:
		return ActionPage{}, fmt.Errorf("%w: the cursor is not that of a page of operations", event.ErrInvalid)
	}

	page := ActionPage{Items: []Action{}}
	for _, action := range slices.Backward(l.actions[:end]) {
		isOtherConsumer := request.Consumer != "" && request.Consumer != action.Consumer
		if isOtherConsumer || (request.Stream != "" && !ofStream[action.ID]) {
			continue
		}
		if len(page.Items) == cmp.Or(request.Limit, DefaultLimit) {
			page.Cursor = page.Items[len(page.Items)-1].ID
			break
		}

		listed, streams := *action, l.streams[action.ID]
		listed.Streams = slices.Clone(streams[:min(len(streams), maxListedStreams)])
		listed.MoreStreams = len(streams) > maxListedStreams
		page.Items = append(page.Items, listed)
	}

	return page, nil
}

func copyOf(action *Action) *Action {
	if action == nil {
		return nil
	}

	return new(*action)
}
