package accounts

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// sampleUserRoles are the roles of the users that `cqrsflow dev` creates, one for each role.
var sampleUserRoles = []string{"admin", "clerk", "auditor", "customer"}

const (
	// sampleUsersTimeout limits the time to create all sample users, including retries.
	sampleUsersTimeout = 2 * time.Minute
	// The delay between retries grows from minRetryDelay to maxRetryDelay.
	minRetryDelay = 100 * time.Millisecond
	maxRetryDelay = 2 * time.Second
)

// addSampleUsers returns the function that creates the sample users when the process is ready. Until they exist,
// /readyz reports them as pending.
func addSampleUsers(
	services *program.Services, cfg *Config, service *identity.Service,
) func(context.Context) ([]string, error) {
	var done atomic.Bool
	services.Ops.Register(program.Finishing+"sample users", func() (bool, string) {
		return done.Load(), "the sample users are created at the end of startup"
	})

	return func(ctx context.Context) ([]string, error) {
		password, err := createSampleUsers(ctx, cfg, service)
		done.Store(true)
		if err != nil && ctx.Err() == nil {
			services.Log.Error("could not create the sample users; the next start tries again", "error", err)
		}

		notes := []string{sampleUsersNote(password)}
		if services.Program.Tenants {
			notes = append(notes, devTenantNote(cfg.DevTenant))
		}

		return notes, ctx.Err()
	}
}

// createSampleUsers creates the sample users that do not exist. If it generated a password for them, it returns that
// password.
func createSampleUsers(ctx context.Context, cfg *Config, service *identity.Service) (generated string, err error) {
	ctx, cancel := context.WithTimeout(ctx, sampleUsersTimeout)
	defer cancel()
	samplePassword := cfg.SamplePassword
	if samplePassword == "" {
		samplePassword = rand.Text()
	}

	for _, role := range sampleUserRoles {
		registration := identity.Registration{
			Email:    role + "@example.com",
			Name:     "Sample " + role,
			Password: secret.Of(samplePassword),
			Roles:    []string{role},
		}
		_, existed, err := service.CreateUser(ctx, registration)
		// Startup can be slow on a busy machine, so retry while a server is unavailable.
		for attempt := 0; errors.Is(err, event.ErrUnavailable) && ctx.Err() == nil; attempt++ {
			_ = backoff.Wait(ctx, minRetryDelay, maxRetryDelay, attempt)
			_, existed, err = service.CreateUser(ctx, registration)
		}

		if err != nil {
			return generated, err
		}
		if !existed && cfg.SamplePassword == "" {
			generated = samplePassword
		}
	}

	return generated, nil
}

// sampleUsersNote explains how to log in. The password argument is empty unless the password has just been generated.
func sampleUsersNote(password string) string {
	if password == "" {
		return "Sample users: admin@example.com, clerk@…, auditor@…, customer@…, with the password that was set or " +
			"printed\nat the first start (if it is lost, the subcommand `user create` creates another user)\n\n"
	}

	return fmt.Sprintf("Sample users admin@example.com, clerk@…, auditor@…, customer@… have the password %s\n(it is "+
		"not shown again; set your own with CQRSFLOW_DEV_PASSWORD)\n\n", password)
}
