package program

import (
	"context"
	"regexp"
	"slices"
)

var workerName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,63}$`)

// Worker is a function of the application that runs in the background.
type Worker struct {
	Name string
	Run  func(context.Context) error
}

// addWorker checks and adds the entry's worker, if there is one.
func (r *resolver) addWorker(entry Entry) error {
	worker := entry.Worker
	switch {
	case worker == nil:
		return nil
	case !workerName.MatchString(worker.Name):
		return configErrorf("the name %q of a worker must be 1 to 64 of the characters a-z 0-9 _ -, and begin with "+
			"a letter", worker.Name)
	case worker.Run == nil:
		return configErrorf("the worker %s has no function", worker.Name)
	case slices.ContainsFunc(r.catalog.Workers, func(other Worker) bool { return other.Name == worker.Name }):
		return configErrorf("two workers are called %q: rename one", worker.Name)
	}

	r.catalog.Workers = append(r.catalog.Workers, *worker)
	return nil
}
