package pg

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// rejectParameter acts as a PostgreSQL that does not know the parameter hunter2.
func rejectParameter(conn net.Conn) {
	defer conn.Close()
	server := pgproto3.NewBackend(conn, conn)
	if _, err := server.ReceiveStartupMessage(); err != nil {
		return
	}

	server.Send(&pgproto3.ErrorResponse{
		Severity: "FATAL", SeverityUnlocalized: "FATAL", Code: "42704",
		Message: `unrecognized configuration parameter "hunter2"`,
	})
	_ = server.Flush()
}

func TestServerErrorsQuoteNoPartOfThePassword(t *testing.T) {
	for query, want := range map[string]string{
		"password=a&hunter2=c": "%26",
		"hunter2=c&password=a": "hunter2",
		"hunter2=c":            "hunter2",
	} {
		t.Run(query, func(t *testing.T) {
			cfg, err := Database{URL: "postgres://u@127.0.0.1/x?sslmode=disable&" + query}.Config()
			if err != nil {
				t.Fatal(err)
			}

			cfg.ConnConfig.DialFunc = func(context.Context, string, string) (net.Conn, error) {
				client, server := net.Pipe()
				go rejectParameter(server)
				return client, nil
			}

			_, err = Connect(t.Context(), cfg)
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Fatalf("want an error with %q, got %v", want, err)
			}
			if want != "hunter2" && strings.Contains(err.Error(), "hunter2") {
				t.Errorf("the error quotes the password: %v", err)
			}
		})
	}
}
