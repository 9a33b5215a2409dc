package service

import "github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"

// EventWatcher returns the watcher for the events of an aggregate type. Call it only if HasLiveQueries is true.
func (s *Service) EventWatcher(aggregate string) *readstore.StreamWatcher {
	return s.cfg.EventWatchers[aggregate]
}
