package sse

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
)

func TestRequested(t *testing.T) {
	for accept, want := range map[string]bool{
		"":                                    false,
		"*/*":                                 false,
		api.EventsContentType:                 true,
		"Text/Event-Stream; charset=utf-8":    true,
		"*/*, text/event-stream":              true,
		"text/event-stream;q=0":               false,
		"text/event-streams":                  false,
		"application/json, text/event-stream": false,
		"text/event-stream, application/json": true,
		"application/json;q=0.5, text/event-stream": true,
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("Accept", accept)
		if api.AcceptsEvents(r) != want {
			t.Errorf("%q: want %v", accept, want)
		}
	}
}

var ada = principal.Principal{Kind: principal.User, ID: "ada", Roles: []string{"a", "b"}, Session: "s", Tenant: "acme"}

func request(who principal.Principal) Request {
	return Request{Request: httptest.NewRequest(http.MethodGet, "/", nil), Caller: who}
}

func TestEachMessageNeedsTheSameCaller(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*principal.Principal)
		err    error
		want   string
	}{
		"the same":       {change: func(p *principal.Principal) { p.Roles = []string{"b", "a"} }, want: "data: 2\n\n"},
		"fewer roles":    {change: func(p *principal.Principal) { p.Roles = p.Roles[:1] }, want: `"status":401`},
		"another tenant": {change: func(p *principal.Principal) { p.Tenant = "other" }, want: `"status":401`},
		"logged out":     {change: func(*principal.Principal) {}, err: errors.New("secret"), want: `"status":401`},
		"unknown":        {change: func(*principal.Principal) {}, err: event.ErrUnavailable, want: `"status":503`},
	} {
		r := request(ada)
		w := httptest.NewRecorder()
		now := ada
		failure := error(nil)
		r.Authenticate = func(context.Context) (principal.Principal, error) { return now, failure }
		s := New(Config{})
		// an open route of a gateway
		_ = s.Serve(w, request(principal.Principal{}), func(ctx context.Context, w http.ResponseWriter) {
			r.Request = r.WithContext(ctx)
			_ = s.Serve(w, r, func(_ context.Context, w http.ResponseWriter) {
				Begin(w)
				_ = Send(w, "", []byte("1\n"))
				tc.change(&now)
				failure = tc.err
				_ = Send(w, "", []byte("2"))
			})
		})
		if rest, first := strings.CutPrefix(w.Body.String(), "data: 1\n\n"); !first ||
			!strings.Contains(rest, tc.want) || strings.Count(rest, "data:") != 1 || strings.Contains(rest, "secret") {
			t.Errorf("%s: %q", name, w.Body)
		}
	}
}

// idle writes nothing but heartbeats, at an interval, until it is ended.
func idle(every time.Duration) func(context.Context, http.ResponseWriter) {
	return func(ctx context.Context, w http.ResponseWriter) {
		for Begin(w); Heartbeat(w) == nil; {
			select {
			case <-ctx.Done():
			case <-time.After(every):
			}
		}
	}
}

func TestATenantGetsHalfOfTheStreams(t *testing.T) {
	for tenant, want := range map[string]int{"acme": 4, "": 8} {
		t.Run("tenant="+tenant, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New(Config{Max: 8})
				defer s.Close()
				for n := range 8 {
					who := principal.Principal{Kind: principal.User, ID: fmt.Sprint(n), Tenant: tenant}
					go func() {
						p := s.Serve(httptest.NewRecorder(), request(who), idle(time.Second))
						if p != nil && p.Status != http.StatusTooManyRequests {
							t.Errorf("the status is %d, want 429", p.Status)
						}
					}()
				}

				synctest.Wait()
				if s.Len() != want {
					t.Errorf("%d streams are open, want %d", s.Len(), want)
				}
			})
		})
	}
}

func TestAnonymousCallersGetHalfOfTheStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Max: 8})
		defer s.Close()
		for _, when := range []string{"at first", "after the first streams have ended"} {
			for n := range 8 {
				r := request(principal.Principal{})
				r.RemoteAddr = fmt.Sprintf("192.0.2.%d:1000", n)
				go func() { _ = s.Serve(httptest.NewRecorder(), r, idle(time.Second)) }()
			}

			synctest.Wait()
			if s.Len() != 4 {
				t.Errorf("%s, %d streams are open, want 4", when, s.Len())
			}

			<-time.After(maxLifetime + time.Second)
		}
	})
}

func TestBusyTenantsLeaveStreamsToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Max: 16})
		defer s.Close()
		for i, want := range []int{8, 12, 14, 15} {
			who := principal.Principal{Kind: principal.User, ID: "ada", Tenant: fmt.Sprint("tenant-", i)}
			for range 16 {
				go func() { _ = s.Serve(httptest.NewRecorder(), request(who), idle(time.Second)) }()
			}

			synctest.Wait()
			if s.Len() != want {
				t.Errorf("%d tenants have %d streams, want %d", i+1, s.Len(), want)
			}
		}
	})
}

func TestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Max: 5, PerCaller: 2})
		open := func(who principal.Principal, every time.Duration) (status int) {
			go func() {
				if p := s.Serve(httptest.NewRecorder(), request(who), idle(every)); p != nil {
					status = p.Status
				}
			}()
			synctest.Wait()
			return status
		}
		ada := principal.Principal{Kind: principal.User, ID: "ada"} // without a tenant, so only her own limit applies
		namesake, nobody := ada, principal.Principal{}
		namesake.Tenant = "other"
		got := []int{
			open(ada, time.Second), open(ada, 2*maxSilence), open(ada, 0), open(nobody, time.Second),
			open(nobody, time.Second), open(nobody, 0), open(namesake, time.Second), open(namesake, 0),
		}
		if fmt.Sprint(got) != "[0 0 429 0 0 429 0 503]" {
			t.Error(got)
		}

		<-time.After(maxSilence + time.Second)
		if s.Len() != 4 || open(ada, time.Second) != 0 {
			t.Errorf("the silent one is not replaced: %d are open", s.Len())
		}

		<-time.After(maxLifetime - time.Second)
		if s.Len() != 1 {
			t.Errorf("%d are open, want only the last", s.Len())
		}

		s.Close()
		synctest.Wait()
		if s.Len() != 0 || len(s.byCaller) != 0 || open(ada, 0) != 503 {
			t.Errorf("after Close: %v", s.byCaller)
		}
	})
}

func TestAWriterThatCannotFlushIsRejected(t *testing.T) {
	if p := New(Config{}).Serve(struct{ http.ResponseWriter }{
		httptest.NewRecorder(),
	}, request(ada), idle(time.Second)); p == nil || !strings.Contains(p.Error(), "Unwrap") {
		t.Error(p)
	}
}

// A stream outlives the server's timeouts, but not its shutdown. A client that does not read is dropped after little
// more than its own buffer.
func TestConnections(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	streams := New(Config{})
	dropped := make(chan int)
	more := make(chan string)
	server, err := httpserver.New(httpserver.Config{
		Listener:     listener,
		ReadTimeout:  time.Second,
		WriteTimeout: time.Second,
		Grace:        time.Hour,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_ = streams.Serve(w, Request{Request: r}, func(ctx context.Context, w http.ResponseWriter) {
				Begin(w)
				if r.URL.Path == "/flood" {
					n := 0
					for ; Send(w, "", make([]byte, 1000)) == nil; n += 1000 {
					}

					dropped <- n
					return
				}

				_ = Send(w, "", []byte(<-more))
				<-ctx.Done()
			})
		}),
	})
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- server.Run(ctx) }()
	reads := livetest.Open(t, 200, "http://"+server.Addr())
	stalled, err := net.Dial("tcp", server.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer stalled.Close()
	_, _ = io.WriteString(stalled, "GET /flood HTTP/1.1\r\nHost: x\r\n\r\n")
	select {
	case n := <-dropped:
		if n > 1<<20 {
			t.Errorf("%d bytes were kept for a client that does not read", n)
		}
	case <-time.After(time.Minute):
		t.Fatal("a client that does not read is not dropped")
	}

	more <- "still here"
	reads.Until(t, "still here")
	stop()
	reads.Ends(t, "")
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

// deaf is a connection that reads nothing from the time at which stalled is closed, until done is.
type deaf struct {
	net.Conn
	stalled, done <-chan struct{}
}

func (c deaf) Read(b []byte) (int, error) {
	select {
	case <-c.stalled:
		<-c.done
	default:
	}

	return c.Conn.Read(b)
}

// In HTTP/2, the client's flow control can permit more than it reads. A write deadline does not end that.
func TestAStalledConnectionOfHTTP2IsDropped(t *testing.T) {
	t.Parallel()
	donor := httptest.NewUnstartedServer(nil) // of a certificate, and a client that trusts it
	donor.EnableHTTP2 = true
	donor.StartTLS()
	defer donor.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	stalled := make(chan struct{})
	dropped := make(chan int, 1)
	server, err := httpserver.New(httpserver.Config{
		Listener:    listener,
		Certificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &donor.TLS.Certificates[0], nil },
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_ = New(Config{}).Serve(w, Request{Request: r}, func(_ context.Context, w http.ResponseWriter) {
				Begin(w)
				for <-stalled; Send(w, "", make([]byte, chunkSize)) == nil; {
				}

				dropped <- r.ProtoMajor
			})
		}),
	})
	if err != nil {
		t.Fatal(err)
	}

	go func() { _ = server.Run(t.Context()) }()
	client := donor.Client().Transport.(*http.Transport)
	client.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 1 << 30}
	client.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return deaf{conn, stalled, t.Context().Done()}, err
	}
	if _, err := donor.Client().Get("https://" + server.Addr()); err != nil { //nolint:noctx // the server ends it
		t.Fatal(err)
	}

	close(stalled)
	select {
	case version := <-dropped:
		if version != 2 {
			t.Errorf("it was HTTP/%d", version)
		}
	case <-time.After(time.Minute):
		t.Error("it is not dropped")
	}
}
