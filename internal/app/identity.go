package app

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/backoff"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/secret"
	"github.com/cqrsflow/cqrsflow/services/httpserver"
	"github.com/cqrsflow/cqrsflow/services/identity"
	"github.com/cqrsflow/cqrsflow/services/identity/mail"
	"github.com/cqrsflow/cqrsflow/services/identity/password"
	"github.com/cqrsflow/cqrsflow/services/identity/token"
)

// audience is the claim aud of access tokens.
const audience = "cqrsflow"

// prepareIdentity reads the settings of the role identity. That happens first, because nothing may start if they
// contain a mistake.
func (p *process) prepareIdentity(context.Context) (err error) {
	c, keys := &p.cfg.Identity, p.tokenKeys
	wrong := func(key string, err error) error {
		return fmt.Errorf("%w: %s: %w", event.ErrConfig, config.Name(key), err)
	}
	made := identity.Config{Keys: keys.Keys, Product: c.Product, PublicURL: c.PublicURL, Roles: c.Roles, Proxies: p.proxies(), SessionLifetime: c.Lifetime, SessionIdle: c.Idle,
		WithoutSecondFactor: !c.SecondFactor, OnAttempt: p.metrics.onAttempt, Logger: p.log}
	if made.Secrets, err = secret.ParseKeys(c.Keys); err != nil {
		return wrong("identity.keys", err)
	}
	made.Passwords, err = password.NewPool(password.Config{Concurrent: c.Hashing})
	if err != nil {
		return err
	}
	if made.Issuer, err = token.NewIssuer(token.IssuerConfig{Issuer: c.Issuer, Audience: audience, Keys: keys.Keys}); err != nil {
		return wrong("identity.issuer", err)
	}
	if made.Verifier, err = token.NewVerifier(token.VerifierConfig{Issuer: c.Issuer, Audience: audience, Keys: keys}); err != nil {
		return wrong("identity.issuer", err)
	}
	if made.Mailer, err = mailer(c); err != nil {
		return err
	}
	p.prepared = made
	return nil
}

// startIdentity starts the role identity, where users register and log in.
func (p *process) startIdentity(_ context.Context, port *publicPort) (err error) {
	made := p.prepared
	made.Accounts, made.Commands = p.accounts, p.as(identity.ServiceName)
	if p.policies != nil {
		made.Access = p.policies
	}
	if made.Authenticate, err = p.authenticate(); err != nil {
		return err
	}
	if p.identity, err = identity.New(made); err != nil {
		return err
	}
	p.group.Go(lifecycle.Intake, "identity", p.identity.Run)
	for _, path := range identity.Paths {
		port.mounted[path] = p.identity
	}
	operator := p.identity.Operator()
	for _, path := range identity.OperatorPaths {
		p.ops.Handle(path, operator)
	}
	return nil
}

func mailer(c *config.Identity) (m mail.Mailer, err error) {
	key := "identity.outbox"
	if c.Outbox != "" {
		m, err = mail.NewOutbox(c.Outbox, c.MailFrom)
	} else {
		key = "identity.smtp.addr"
		m, err = mail.NewSMTP(mail.SMTPConfig{Addr: c.SMTPAddr, From: c.MailFrom, Username: c.SMTPUsername, Password: secret.Of(c.SMTPPassword),
			Encryption: mail.Encryption(c.SMTPEncryption)})
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s, with %s: %w", event.ErrConfig, config.Name(key), config.Name("identity.mail_from"), err)
	}
	return m, nil
}

// proxies are those in front of this process.
func (p *process) proxies() httpserver.Proxies {
	var out httpserver.Proxies
	for _, text := range p.cfg.Roles.Proxies {
		if n, err := config.ParseNetwork(text); err == nil { // the setting has been checked
			out = append(out, n)
		}
	}
	return out
}

// secretOf is a secret that dev keeps in a file.
type secretOf struct {
	value      *string
	name, head string
}

// makeKey fills the setting of a secret, if it is empty, from its file in the data directory, which it creates if necessary.
func makeKey(cfg *config.Settings, s secretOf) (err error) {
	if *s.value != "" {
		return nil
	}
	if err := claimFolders(cfg.General.Data, identityDir); err != nil {
		return err
	}
	*s.value, err = ensureSecret(filepath.Join(cfg.General.Data, identityDir, s.name), s.head)
	return err
}

// makeSecrets fills missing settings of secrets for dev. It creates keys and, if there are accounts, a folder for mails in
// the data directory.
func makeSecrets(cfg *config.Settings, server string, accounts bool) error {
	c, dir := &cfg.Identity, filepath.Join(cfg.General.Data, identityDir)
	if err := claimFolders(cfg.General.Data, identityDir); err != nil {
		return err
	}
	all := []secretOf{{&cfg.Principals.Keys, principalFile, "dev:"}, {&cfg.Client.Token, "token", ""}}
	if accounts {
		all = append(all, secretOf{&c.Keys, identityFile, "dev:"})
	}
	if accounts || cfg.OIDC.Providers != "" { // else nobody could log in to the console
		all = append(all, secretOf{&cfg.Console.Keys, consoleFile, "dev:"})
	}
	if accounts && c.TokenKeys == "" {
		c.TokenKeys = filepath.Join(dir, "token-keys")
		if err := token.EnsureKey(c.TokenKeys, "dev"); err != nil {
			return err
		}
	}
	for _, s := range all {
		if err := makeKey(cfg, s); err != nil {
			return err
		}
	}
	if !accounts {
		return nil
	}
	if c.PublicURL == "" {
		c.PublicURL = server
	}
	if c.Outbox == "" && c.SMTPAddr == "" {
		c.Outbox = filepath.Join(cfg.General.Data, outboxDir)
		return claimFolders(cfg.General.Data, outboxDir)
	}
	return nil
}

// sampleUsers are the roles of the users that dev creates, one for each role.
var sampleUsers = []string{"admin", "clerk", "auditor", "customer"}

// makeSampleUsers creates the sample users that do not exist. It returns their password if it has generated one.
func (p *process) makeSampleUsers(ctx context.Context) (made string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	plain := p.cfg.Dev.Password
	if plain == "" {
		plain = rand.Text()
	}
	for _, role := range sampleUsers {
		r := identity.Registration{Email: role + "@example.com", Name: "Sample " + role, Password: secret.Of(plain), Roles: []string{role}}
		_, existed, err := p.identity.CreateUser(ctx, r)
		for attempt := 0; errors.Is(err, event.ErrUnavailable) && ctx.Err() == nil; attempt++ { // the start may be slow on a busy machine
			_ = backoff.Wait(ctx, 100*time.Millisecond, 2*time.Second, attempt)
			_, existed, err = p.identity.CreateUser(ctx, r)
		}
		if err != nil {
			return made, err
		}
		if !existed && p.cfg.Dev.Password == "" {
			made = plain
		}
	}
	return made, nil
}
