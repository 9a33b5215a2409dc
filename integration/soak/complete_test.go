//go:build integration || full

package soak_test

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// grantPrefix begins the IDs of the payments that the worker "grants" makes. The minute since 1970 follows.
const grantPrefix = "grant-"

// checkComplete returns an error if the log contradicts a response, or lacks the effect of an input.
func (r *replay) checkComplete() error {
	for _, c := range r.calls {
		if err := r.checkResponse(c); err != nil {
			return err
		}
	}

	for cause, pending := range r.pending {
		return fmt.Errorf("%s has not caused %T; %d commands are pending", cause, pending.body, len(r.pending))
	}

	for _, student := range r.erased {
		if name := stateOf[*schoolv1.Student](r.model, student).GetName(); name != "" {
			return fmt.Errorf("%v has not been erased", student)
		}
	}

	for s, state := range r.model.states {
		if wallet, ok := state.(*schoolv1.Wallet); ok && s.id == "s0" {
			if err := r.checkWorkers(wallet); err != nil {
				return fmt.Errorf("%v: %w", s, err)
			}
		}
	}

	return nil
}

func (r *replay) checkResponse(c *call) error {
	codes := r.codes[c.commandID()]
	// The API denies a command without publishing it if no state of the stream could permit the command.
	deniedByAPI := c.code == denied && c.stream.aggregate != "course" && !r.model.permits(c.command)
	if !slices.Contains(codes, c.code) && !deniedByAPI {
		return fmt.Errorf("%v has the outcomes %q in the log", c, codes)
	}

	if c.code == "" || !slices.Contains(codes, "") {
		return nil
	}

	// Only accepted commands are deduplicated. So an attempt that the caller has given up, for example in a frozen
	// process, can be accepted although another attempt is rejected.
	if c.attempts == 1 {
		return fmt.Errorf("%v was rejected, but the log has accepted it", c)
	}

	r.counts["rejected commands of which another attempt was accepted"]++
	return nil
}

// checkWorkers requires a fee, and a grant for each minute from the first grant to the end of the load.
func (r *replay) checkWorkers(wallet *schoolv1.Wallet) error {
	if wallet.ChargedMonth == "" {
		return errors.New("no fee was charged")
	}

	var minutes []int64
	for _, payment := range wallet.CardPayments {
		number, isGrant := strings.CutPrefix(payment, grantPrefix)
		if !isGrant {
			continue
		}

		minute, err := strconv.ParseInt(number, 10, 64)
		if err != nil {
			return err
		}

		minutes = append(minutes, minute)
	}

	// The workers of several processes can be at different minutes.
	slices.Sort(minutes)
	var last int64
	for _, minute := range minutes {
		if last != 0 && minute != last+1 {
			return fmt.Errorf("the grant of the minute %d follows that of the minute %d", minute, last)
		}

		last = minute
	}

	if want := r.ended.Unix() / 60; last < want {
		return fmt.Errorf("the last grant is that of the minute %d, want %d", last, want)
	}

	return nil
}
