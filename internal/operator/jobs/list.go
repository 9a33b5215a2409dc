package jobs

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// The limits of a Page.
const (
	DefaultLimit = 50
	MaxLimit     = 10_000
	maxGroups    = 100
)

// ListRequest asks for a page of jobs.
type ListRequest struct {
	Filter
	// Limit is from 1 to MaxLimit. 0 means DefaultLimit.
	Limit int `json:"limit,omitempty"`
	// Cursor is that of the previous page.
	Cursor string `json:"cursor,omitempty"`
}

// Page is a part of the selected jobs, which are ordered by consumer, stream and offset.
type Page struct {
	Items  []Job   `json:"items" nullable:"false"`
	Total  int     `json:"total" doc:"Number of selected jobs on all pages, when the first page was read."`
	Groups []Group `json:"groups,omitempty" doc:"The 100 largest groups of these jobs. Only the first page has them."`
	Cursor string  `json:"cursor,omitempty" doc:"Absent on the last page."`
}

// Group counts the jobs of a consumer that have the same state and a similar error.
type Group struct {
	Consumer string    `json:"consumer"`
	State    State     `json:"state" enum:"waiting,blocked,dead,dropped"`
	Error    string    `json:"error" doc:"The error with * for IDs and numbers. It is valid as a filter."`
	Count    int       `json:"count"`
	Oldest   time.Time `json:"oldest"`
}

// Pager builds a Page from jobs that arrive in any order. It keeps at most two pages of jobs in memory. The first page
// needs all selected jobs, because it counts them. A later page needs only those that fill it (see After and IsFull).
type Pager struct {
	limit int
	// cursor is zero for the first page.
	cursor cursor
	items  []placedJob
	// remaining counts the jobs after the cursor.
	remaining int
	groups    map[groupKey]*Group
}

type placedJob struct {
	place Place
	job   *Job
}

type groupKey struct {
	consumer, pattern string
	state             State
}

// NewPager returns the Pager for a request. Errors wrap event.ErrInvalid.
func NewPager(request ListRequest) (*Pager, error) {
	if request.Limit < 0 || request.Limit > MaxLimit {
		return nil, fmt.Errorf("%w: the limit must be from 1 to %d", event.ErrInvalid, MaxLimit)
	}

	after, err := parseCursor(request.Cursor)
	if err != nil {
		return nil, err
	}

	return &Pager{limit: cmp.Or(request.Limit, DefaultLimit), cursor: after, groups: map[groupKey]*Group{}}, nil
}

// After returns the place of the previous page's last job. isLater is false for the first page.
func (p *Pager) After() (last Place, isLater bool) { return p.cursor.last, p.cursor.total > 0 }

// IsFull reports whether the jobs that follow those that have been added cannot change the items and the cursor.
func (p *Pager) IsFull() bool { return p.remaining > p.limit }

// Add adds a selected job.
func (p *Pager) Add(job Job) {
	place := job.Place()
	if last, isLater := p.After(); !isLater {
		p.addToGroup(job)
	} else if place.compare(last) <= 0 {
		return
	}

	p.remaining++
	p.items = append(p.items, placedJob{place: place, job: &job})
	if len(p.items) == 2*p.limit {
		p.keepFirstPage()
	}
}

func (p *Pager) addToGroup(job Job) {
	key := groupKey{consumer: job.Consumer, pattern: errorPattern(job), state: job.State}
	group := p.groups[key]
	if group == nil {
		group = &Group{Consumer: job.Consumer, State: job.State, Error: key.pattern, Oldest: job.Since}
		p.groups[key] = group
	}

	group.Count++
	if job.Since.Before(group.Oldest) {
		group.Oldest = job.Since
	}
}

func (p *Pager) keepFirstPage() {
	slices.SortFunc(p.items, func(a, b placedJob) int { return a.place.compare(b.place) })
	p.items = p.items[:min(len(p.items), p.limit)]
}

// Page returns the result, after all jobs have been added.
func (p *Pager) Page() Page {
	p.keepFirstPage()
	page := Page{Items: []Job{}, Total: cmp.Or(p.cursor.total, p.remaining)}
	for _, item := range p.items {
		page.Items = append(page.Items, *item.job)
	}

	if p.IsFull() {
		page.Cursor = cursor{last: p.items[p.limit-1].place, total: page.Total}.String()
	}

	for _, group := range p.groups {
		page.Groups = append(page.Groups, *group)
	}

	slices.SortFunc(page.Groups, func(a, b Group) int {
		return cmp.Or(b.Count-a.Count, cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.State, b.State),
			cmp.Compare(a.Error, b.Error))
	})
	page.Groups = page.Groups[:min(len(page.Groups), maxGroups)]
	return page
}
