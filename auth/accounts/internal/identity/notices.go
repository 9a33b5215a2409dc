package identity

import (
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

const (
	// noticePollInterval is the pause while no notice is due. maxNoticePause limits it while PostgreSQL is unavailable.
	noticePollInterval, maxNoticePause = time.Second, 30 * time.Second
	// maxConcurrentNotices is the number of notices that one process sends at a time.
	maxConcurrentNotices = 32
)

// sendNotices sends the notices that changes of accounts have stored, in any process, until ctx ends. Users can request
// a link again, but not a notice, so each is sent at least once.
func (s *Service) sendNotices(ctx context.Context) {
	for failures := 0; ctx.Err() == nil; {
		started, err := s.startNextNotice(ctx)
		if err != nil && ctx.Err() == nil {
			s.cfg.Logger.Warn("cannot look for unsent notices; this will be retried", "error", err)
			_ = backoff.Wait(ctx, noticePollInterval, maxNoticePause, failures) // The loop handles the end of ctx.
			failures++
			continue
		}

		failures = 0
		if !started {
			_ = backoff.Sleep(ctx, noticePollInterval)
		}
	}
}

// startNextNotice waits for a free slot, and starts to send a notice if one is due.
func (s *Service) startNextNotice(ctx context.Context) (started bool, err error) {
	select {
	case s.noticeSlots <- struct{}{}:
	case <-ctx.Done():
		return false, ctx.Err()
	}

	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	notice, isDue, err := s.cfg.Accounts.LeaseNotice(ctx)
	if !isDue {
		<-s.noticeSlots
		return false, err
	}

	s.startTask(s.noticeSlots, "notify an owner of a change", func(ctx context.Context) error {
		return s.sendNotice(ctx, notice)
	})
	return true, nil
}

// sendNotice sends a notice, and deletes it unless a later attempt could succeed.
func (s *Service) sendNotice(ctx context.Context, notice accountdb.Notice) error {
	message, err := s.cfg.Templates.Notice(notice.Kind, notice.To)
	if err != nil {
		s.cfg.OnMail(mailFailed)
		return err
	}

	sendErr := s.sendMail(ctx, message)
	if sendErr != nil && !errors.Is(sendErr, event.ErrInvalid) {
		return sendErr
	}

	// The mail may have used up the time of ctx.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cfg.Timeout)
	defer cancel()
	return errors.Join(sendErr, s.cfg.Accounts.DeleteNotice(ctx, notice.ID))
}
