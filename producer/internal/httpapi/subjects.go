package httpapi

import (
	"maps"
	"math"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Each subject of a command needs a new key, and all later commands of the partition wait until the keys are stored. A
// few commands can therefore cost as much as thousands, which a limit on requests does not notice.

const (
	// fewSubjects is the number of subjects up to which a command is not limited.
	fewSubjects = 10
	// timePerSubject allows each caller 500 subjects a second, and subjectBurst 2,000 subjects at once.
	timePerSubject = 2 * time.Millisecond
	subjectBurst   = 4 * time.Second
)

// subjectLimiter limits the rate at which each caller sends subjects, with the generic cell rate algorithm (ITU-T
// I.371). The zero value is ready to use. It is safe for concurrent use.
type subjectLimiter struct {
	mu sync.Mutex
	// busyUntil contains the time at which each caller's earlier subjects no longer count.
	busyUntil map[share.Holder]time.Time
}

// take counts subjects, or returns how long the caller must wait before it may send them.
func (l *subjectLimiter) take(caller share.Holder, subjects int, now time.Time) (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.busyUntil == nil {
		l.busyUntil = map[share.Holder]time.Time{}
	}

	maps.DeleteFunc(l.busyUntil, func(_ share.Holder, until time.Time) bool { return !until.After(now) })

	var backlog time.Duration
	if until, isBusy := l.busyUntil[caller]; isBusy {
		backlog = until.Sub(now)
	}

	backlog += min(time.Duration(subjects)*timePerSubject, subjectBurst)
	if backlog > subjectBurst {
		return backlog - subjectBurst
	}

	l.busyUntil[caller] = now.Add(backlog)
	return 0
}

// limitSubjects returns a problem if the caller has recently sent too many subjects of personal data.
func (h *Handler) limitSubjects(call *api.Call, command proto.Message) error {
	subjects := map[string]bool{}
	personal.Each(command, func(parent protoreflect.Message, mark personal.Mark) {
		subjects[mark.SubjectIn(parent)] = true
	})
	if len(subjects) <= fewSubjects {
		return nil
	}

	wait := h.subjects.take(call.Holder(), len(subjects), time.Now())
	if wait == 0 {
		return nil
	}

	const detail = "You have sent the personal data of too many subjects in a short time; nothing was done."
	seconds := int(math.Ceil(wait.Seconds()))
	return api.NewProblem(api.CodeRateLimited, detail).With("Retry-After", strconv.Itoa(seconds))
}
