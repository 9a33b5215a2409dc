package cqrsflowtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/config/devfile"
)

// AwaitDeadLetter waits until a record with the key is a dead letter of the named inbound (inbound.Spec.Name), and
// returns the reason. The key may have at most 200 bytes. After a minute, the test fails.
func AwaitDeadLetter(t testing.TB, inbound, key string) (reason string) {
	t.Helper()
	timeout := time.After(awaitTimeout)
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		letters, err := Start(t).deadLetters(t)
		if err != nil {
			t.Fatal("cqrsflowtest: list the dead letters: ", err)
		}

		for _, letter := range letters {
			if letter.Consumer == inbound && `"`+letter.Key+`"` == strconv.Quote(key) {
				return letter.Reason
			}
		}

		select {
		case <-timeout:
			t.Fatalf("%s has no dead letter with the key %q after %v; all dead letters: %+v",
				inbound, key, awaitTimeout, letters)
		case <-ticker.C:
		}
	}
}

// deadLetters reads the dead letters from the operations port.
func (s *System) deadLetters(t testing.TB) (letters []consumeradmin.DeadLetter, err error) {
	servers, err := devfile.Find(s.dir)
	if servers == nil {
		return nil, fmt.Errorf("the operations port is not known: %w", err)
	}

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, servers.Ops+"/dead-letters", nil)
	if err != nil {
		return nil, err
	}

	req.Header.Set("Authorization", "Bearer "+servers.Token)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the operations port has responded with %s", resp.Status)
	}

	err = json.NewDecoder(resp.Body).Decode(&letters)
	return letters, err
}
