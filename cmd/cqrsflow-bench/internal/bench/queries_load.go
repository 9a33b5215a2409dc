package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/access/token"
)

// queryLoad sends queries to the running processes of a backlog.
type queryLoad struct {
	*backlog
	issuer *token.Issuer
	rounds int
	turn   time.Duration
}

// compare measures a query on its servers in turns, after one round for warming up.
func (l queryLoad) compare(ctx context.Context, q benchQuery) (results []QueryResult, err error) {
	if err := l.checkAgreement(ctx, q); err != nil {
		return nil, err
	}

	turns := map[string][]QueryResult{}
	order := slices.Clone(q.servers)
	for round := range l.rounds + 1 {
		for _, server := range order {
			turn, err := l.measureTurn(ctx, q, server)
			if err != nil {
				return nil, err
			}
			if round > 0 {
				turns[server] = append(turns[server], turn)
			}
		}

		l.Progress(q.name, round, l.rounds)
		slices.Reverse(order)
	}

	for _, server := range q.servers {
		results = append(results, medianOfTurns(turns[server], turns[peerRun]))
	}

	return results, nil
}

func medianOfTurns(turns, ofPeer []QueryResult) QueryResult {
	var rates, ratios, clients, program, postgres []float64
	for round, turn := range turns {
		rates = append(rates, turn.Rate)
		clients = append(clients, turn.ClientCPU)
		program = append(program, turn.ProgramCPU)
		postgres = append(postgres, turn.PostgresCPU)
		if ofPeer != nil {
			ratios = append(ratios, turn.Rate/ofPeer[round].Rate)
		}
	}

	return QueryResult{
		Query: turns[0].Query, Server: turns[0].Server, Rate: median(rates), Ratio: median(ratios),
		ClientCPU: median(clients), ProgramCPU: median(program), PostgresCPU: median(postgres),
	}
}

// checkAgreement returns an error unless all servers respond with the same streams and the same total.
func (l queryLoad) checkAgreement(ctx context.Context, q benchQuery) error {
	type response struct {
		ID    string
		Items []struct{ ID string }
		Total any
	}

	path := q.path()
	responses := make([]response, len(q.servers))
	for i, server := range q.servers {
		header, err := authorize(l.issuer, 0, clerkRole)
		if err != nil {
			return err
		}

		var body bytes.Buffer
		if err := download(ctx, l.processes[server].url+path, header, &body); err != nil {
			return err
		}

		if err := json.Unmarshal(body.Bytes(), &responses[i]); err != nil {
			return err
		}
		if isRow := responses[i].ID != ""; isRow {
			responses[i].Total = nil // It is a field of the order.
		}
		if !reflect.DeepEqual(responses[0], responses[i]) {
			return fmt.Errorf("%s responds with %v, but %s with %v", q.servers[0], responses[0], server, responses[i])
		}
	}

	return nil
}

func (l queryLoad) measureTurn(ctx context.Context, q benchQuery, server string) (QueryResult, error) {
	var responses atomic.Int64
	before := readUsage(l.processes)
	clientBefore := processCPU()
	began := time.Now()
	err := Each(ctx, q.clients, func(ctx context.Context, caller int) error {
		header, err := authorize(l.issuer, caller, clerkRole)
		for isFirst := true; err == nil && (isFirst || time.Since(began) < l.turn); isFirst = false {
			err = download(ctx, l.processes[server].url+q.path(), header, io.Discard)
			responses.Add(1)
		}

		return err
	})
	if err != nil {
		return QueryResult{}, err
	}

	perSecond := float64(responses.Load()) / time.Since(began).Seconds()
	clientCPU := perRecord(processCPU()-clientBefore, int(responses.Load()))
	cpu := readUsage(l.processes).perCommand(before, int(responses.Load()))
	return QueryResult{
		Query: q.name, Server: server, Rate: perSecond,
		ClientCPU: clientCPU, ProgramCPU: cpu[server], PostgresCPU: cpu["postgres"],
	}, nil
}

// checkAccess returns an error unless the peer and the gateway both do the work that is compared: they must reject a
// forged token, a token without the role, and the first request after a revocation. It revokes the clerk's session.
func (l queryLoad) checkAccess(ctx context.Context, clerk int) error {
	valid, err := authorize(l.issuer, clerk, clerkRole)
	if err != nil {
		return err
	}

	withoutRole, err := authorize(l.issuer, clerk)
	if err != nil {
		return err
	}

	// The forged token has the claims of one token and the signature of the other.
	claims, signature := valid.Get("Authorization"), withoutRole.Get("Authorization")
	forged := claims[:strings.LastIndex(claims, ".")] + signature[strings.LastIndex(signature, "."):]
	err = errors.Join(
		l.expectStatus(ctx, "a valid token", valid, http.StatusOK),
		l.expectStatus(ctx, "a forged token", http.Header{"Authorization": {forged}}, http.StatusUnauthorized),
		l.expectStatus(ctx, "a token without the role", withoutRole, http.StatusForbidden))
	if err != nil {
		return err
	}

	if err := revokeSession(ctx, l.sandbox, clerk); err != nil {
		return err
	}

	return l.expectStatus(ctx, "a revoked session", valid, http.StatusUnauthorized)
}

// expectStatus returns an error unless the peer and the gateway respond to a request for a row with the status.
func (l queryLoad) expectStatus(ctx context.Context, credentials string, header http.Header, status int) error {
	for _, server := range []string{peerRun, gatewayRole} {
		response, err := get(ctx, l.processes[server].url+"/v1/orders/order-1", header)
		if err != nil {
			return err
		}

		_ = response.Body.Close()
		if response.StatusCode != status {
			return fmt.Errorf("%s responds to %s with %d instead of %d",
				server, credentials, response.StatusCode, status)
		}
	}

	return nil
}

func get(ctx context.Context, url string, header http.Header) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}

	r.Header = header
	return client.Do(r)
}

// download copies the body of a response to w. A status other than 200 is an error.
func download(ctx context.Context, url string, header http.Header, w io.Writer) error {
	response, err := get(ctx, url, header)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, response.Status)
	}

	_, err = io.Copy(w, response.Body)
	return err
}
