package dockerserver

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// PostgresURL returns the URL of the database of a Postgres.
func PostgresURL(hostPort string) string {
	return "postgres://cqrsflow:cqrsflow@" + hostPort + "/cqrsflow?sslmode=disable"
}

// Postgres describes a server with the empty database "cqrsflow" and a superuser of the same name.
func Postgres() Spec {
	return Spec{
		Name: "PostgreSQL", Image: "postgres:18", ImageEnv: "CQRSFLOW_POSTGRES_IMAGE", Port: 5432,
		Env: map[string]string{"POSTGRES_USER": "cqrsflow", "POSTGRES_PASSWORD": "cqrsflow", "POSTGRES_DB": "cqrsflow"},
		// Without fsync, only a power failure loses data, not a killed server.
		Cmd: []string{"postgres", "-c", "fsync=off", "-c", "max_connections=200"},
		// On the first start, the image runs a temporary server that creates the database. It does not listen on TCP.
		Ready: func(ctx context.Context, hostPort string) error {
			conn, err := pgx.Connect(ctx, PostgresURL(hostPort))
			if err != nil {
				return err
			}

			return conn.Close(ctx)
		},
	}
}
