package identity

import (
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// The results of mails.
const (
	mailSent = "sent"
	// mailRejected means that the recipient's address cannot receive mails. Users cause this with a typo.
	mailRejected = "rejected"
	// mailFailed means that a mail was not sent for any other reason. A notice is tried again later, and counts again.
	mailFailed = "failed"
)

// MailResults are the results with which Config.OnMail is called.
var MailResults = []string{mailSent, mailRejected, mailFailed}

// recipientOf returns the recipient of a user's mails. The language comes from the account and never from the request,
// because an operator or a stranger can cause a mail.
func recipientOf(user *userv1.UserState) mail.Recipient {
	return mail.Recipient{Address: user.GetEmail(), Language: user.GetLanguage()}
}

// sendMailLater composes and sends a mail after the response, so that the response time reveals nothing. A mail without
// a recipient is skipped. If too many mails are already waiting, the mail is dropped before compose is called, so that
// the user can request it again.
func (s *Service) sendMailLater(taskName string, compose func(context.Context) (mail.Message, error)) {
	select {
	case s.mailSlots <- struct{}{}:
	case <-time.After(mailSlotTimeout):
		s.cfg.OnMail(mailFailed)
		s.cfg.Logger.Error("mail dropped: too many are waiting for the mail server",
			"what", taskName, "waiting", cap(s.mailSlots))
		return
	}

	s.startTask(s.mailSlots, taskName, func(ctx context.Context) error {
		message, err := compose(ctx)
		if err != nil {
			s.cfg.OnMail(mailFailed)
			return err
		}
		if message.To == "" {
			return nil
		}

		return s.sendMail(ctx, message)
	})
}

// sendMail sends a mail, retries while the server is unavailable, and reports the result.
func (s *Service) sendMail(ctx context.Context, message mail.Message) error {
	send := retryWhileUnavailable(func(ctx context.Context) error { return s.cfg.Mailer.Send(ctx, message) })
	err := send(ctx)
	switch {
	case err == nil:
		s.cfg.OnMail(mailSent)
	case errors.Is(err, event.ErrInvalid):
		s.cfg.OnMail(mailRejected)
	default:
		// The user can try again as soon as the server works.
		s.registrationMails.forget(message.To)
		s.addressChangeMails.forget(message.To)
		s.cfg.OnMail(mailFailed)
	}

	return err
}
