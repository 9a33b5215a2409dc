package identity

import (
	"context"
	"encoding/base64"
	"net/netip"

	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// sitePrefixBits is the length of the shortest IPv6 prefix that providers commonly assign to a customer (RFC 6177).
const sitePrefixBits = 48

// source is a network whose failed attempts are counted together.
type source struct {
	// id is the ID of the source's row.
	id string
	// isSite is true for an IPv6 /48, and false for an IPv4 address or an IPv6 /64.
	isSite bool
}

// sourcesOf returns the sources that contain a client's address: an IPv4 address itself, or the /64 and the /48 of an
// IPv6 address.
func (s *Service) sourcesOf(client netip.Addr) []source {
	network := api.Network(client)
	sources := []source{{id: base64.RawURLEncoding.EncodeToString(s.sourcePseudonym(network.String()))}}
	if network.Is6() {
		site := netip.PrefixFrom(network, sitePrefixBits).Masked()
		id := base64.RawURLEncoding.EncodeToString(s.sourcePseudonym(site.String()))
		sources = append(sources, source{id: id, isSite: true})
	}

	return sources
}

func (s *Service) sourcePseudonym(network string) []byte { return s.pseudonym("source " + network) }

// target identifies the attempt's account and factor in the row of a source. The password and the second factor are
// separate targets, so that a correct password does not clear wrong codes. The target is a pseudonym that differs for
// each source, so the rows do not show where a user has been.
func (a *attempt) target(at source) []byte {
	factor := a.factor
	if factor == factorRecovery {
		factor = factorTotp
	}

	return a.service.pseudonym("target " + at.id + " " + a.account.id + " " + factor)
}

// beginAtSources counts the attempt at each of its sources. After an error, it counts at none of them.
func (a *attempt) beginAtSources(ctx context.Context) error {
	for i, at := range a.sources {
		begin := &sourcev1.BeginAttempt{Attempt: a.id, Target: a.target(at), Site: at.isSite}
		_, err := a.service.cfg.Accounts.Sources.Do(ctx, at.id, begin)
		switch {
		case rejectionCode(err) != "":
			a.withdrawAt(a.sources[:i])
			return err
		case err != nil: // This source may have counted the attempt, too.
			a.withdrawAt(a.sources[:i+1])
			return err
		}
	}

	return nil
}

// withdrawAt withdraws the attempt at the given sources, after the response.
func (a *attempt) withdrawAt(sources []source) {
	for _, at := range sources {
		a.service.runLater("withdraw an attempt", retryWhileUnavailable(func(ctx context.Context) error {
			_, err := a.service.cfg.Accounts.Sources.Do(ctx, at.id, &sourcev1.WithdrawAttempt{Attempt: a.id})
			return err
		}))
	}
}

// clearAtSources clears the failures for the attempt's target, after the response. These include the attempt itself.
func (a *attempt) clearAtSources() {
	for _, at := range a.sources {
		a.service.runLater("clear failed attempts", retryWhileUnavailable(func(ctx context.Context) error {
			_, err := a.service.cfg.Accounts.Sources.Do(ctx, at.id, &sourcev1.ClearFailures{Target: a.target(at)})
			return err
		}))
	}
}
